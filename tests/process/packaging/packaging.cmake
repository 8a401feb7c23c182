# Installation, the CMake package, the Debian package and the container files.
if(NOT MORTAR_ASAN)
  # An application would have to be built with the sanitizers too.
  add_test(NAME process.find_package COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/packaging/find_package.sh ${CMAKE_BINARY_DIR})
  set_tests_properties(process.find_package PROPERTIES TIMEOUT 300)
endif()

if(CMAKE_BUILD_TYPE STREQUAL "Release")
  add_test(NAME process.package COMMAND ${PROCESS_DIR}/packaging/package_test.sh ${CMAKE_BINARY_DIR})
  set_tests_properties(process.package PROPERTIES TIMEOUT 900 SKIP_RETURN_CODE 77)
  add_test(NAME process.container COMMAND ${PROCESS_DIR}/packaging/container_test.py ${CMAKE_BINARY_DIR})
  add_test(NAME process.archive COMMAND ${PROCESS_DIR}/packaging/archive_test.py ${CMAKE_BINARY_DIR}/bin)
  set_tests_properties(process.container process.archive PROPERTIES TIMEOUT 900 SKIP_RETURN_CODE 77 LABELS full)
endif()

add_test(NAME process.install COMMAND ${PROCESS_DIR}/packaging/install_test.sh ${CMAKE_BINARY_DIR})
set_tests_properties(process.install PROPERTIES TIMEOUT 300)
