# Tests that look at whole archives, programs and source trees rather than at functions.
# Each directory registers its tests in its own .cmake file. lib/ holds the code that they share.
set(PROCESS_DIR ${CMAKE_SOURCE_DIR}/tests/process)
# Starts the command of each test that listens on ports.
set(OWN_NETWORK ${PROCESS_DIR}/lib/own_network.sh)
# A test that uses PyPI packages requires the fixture python_packages. Its setup downloads, so it does not get a network of its own.
set(PYTHON_PACKAGES python3 -B ${PROCESS_DIR}/lib/python_packages.py)
add_test(NAME process.python_install_packages COMMAND ${PYTHON_PACKAGES})
set_tests_properties(process.python_install_packages PROPERTIES TIMEOUT 900 FIXTURES_SETUP python_packages RESOURCE_LOCK pypi_cache LABELS full)

foreach(part lint docs broker cli clients console kafka mqtt packaging rehearsal sim store tools)
  include(${PROCESS_DIR}/${part}/${part}.cmake)
endforeach()
