# The Python client's calls of wire version 2.
add_test(NAME process.python_version_2 COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/clients/python_version_2_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.python_version_2 PROPERTIES TIMEOUT 600)

add_test(NAME process.python_closing COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/clients/python_closing_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.python_closing PROPERTIES TIMEOUT 600)

add_test(NAME process.python_green COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/clients/python_green_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.python_green PROPERTIES TIMEOUT 900 FIXTURES_REQUIRED python_packages LABELS full)
foreach(library gevent eventlet)
  set(green_scenarios ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/clients/scenarios/run.py ${CMAKE_BINARY_DIR}/bin)
  set(green_driver python3 -B ${PROCESS_DIR}/clients/scenarios/green_driver.py ${library})
  add_test(NAME process.python_scenarios_${library} COMMAND ${PYTHON_PACKAGES} ${library} ${green_scenarios} -- ${green_driver})
  set_tests_properties(process.python_scenarios_${library} PROPERTIES TIMEOUT 900 FIXTURES_REQUIRED python_packages LABELS full)
endforeach()
