# The toolchain of the presets `clang` and `fuzz`: Clang with the standard library of the g++ on PATH. By itself, Debian's Clang finds only
# the older library of Debian's GCC.
execute_process(COMMAND g++ -print-libgcc-file-name OUTPUT_VARIABLE MORTAR_LIBGCC OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(REAL_PATH ${MORTAR_LIBGCC} MORTAR_LIBGCC)
cmake_path(GET MORTAR_LIBGCC PARENT_PATH MORTAR_GCC_DIR)
set(CMAKE_C_COMPILER clang-22 --gcc-install-dir=${MORTAR_GCC_DIR})
set(CMAKE_CXX_COMPILER clang++-22 --gcc-install-dir=${MORTAR_GCC_DIR})
