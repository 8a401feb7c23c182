# Development tools, the benchmark program and the Wireshark dissector.
add_test(NAME process.check_selection COMMAND ${PROCESS_DIR}/tools/check_selection.sh)
add_test(NAME process.round_verify COMMAND ${PROCESS_DIR}/tools/round_verify.sh)
add_test(NAME process.cluster COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/tools/cluster_test.sh ${CMAKE_SOURCE_DIR})
set_tests_properties(process.cluster PROPERTIES TIMEOUT 300)
add_test(NAME process.wireshark COMMAND ${PROCESS_DIR}/tools/wireshark_test.sh ${CMAKE_SOURCE_DIR} ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.wireshark PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77)
add_test(NAME process.mechanical_mutants COMMAND ${PROCESS_DIR}/tools/mechanical_mutants.py ${CMAKE_SOURCE_DIR} ${CMAKE_CXX_COMPILER})
mortar_process_suites(BenchProgram)
