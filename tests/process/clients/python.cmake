# The Python client's calls of wire version 2.
add_test(NAME process.python_version_2 COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/clients/python_version_2_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.python_version_2 PROPERTIES TIMEOUT 600)

add_test(NAME process.python_closing COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/clients/python_closing_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.python_closing PROPERTIES TIMEOUT 600)
