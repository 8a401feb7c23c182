# Lets today's compiler build the unchanged sources of an earlier release: cmake --preset release -C THIS_FILE.
# It warns of more than GCC 12, for which they were written, and the first release makes every warning an error.
set(CMAKE_CXX_FLAGS "-w" CACHE STRING "" FORCE)
