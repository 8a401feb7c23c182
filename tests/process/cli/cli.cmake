# The command-line programs.
add_test(NAME process.cli COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/cli/cli_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.cli PROPERTIES TIMEOUT 300)
add_test(NAME process.cli_frozen COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/docs/transcript_test.sh ${CMAKE_BINARY_DIR}/bin ${CMAKE_SOURCE_DIR}/tests/golden/cli.md)
set_tests_properties(process.cli_frozen PROPERTIES TIMEOUT 300)
add_test(NAME process.completion COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/cli/completion_test.sh ${CMAKE_BINARY_DIR}/bin ${CMAKE_SOURCE_DIR}/docs/cli.md)
set_tests_properties(process.completion PROPERTIES TIMEOUT 300)
add_test(NAME process.cli_cluster COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/cli/cli_cluster_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.cli_cluster PROPERTIES TIMEOUT 300)
add_test(NAME process.dlq COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/cli/dlq_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.dlq PROPERTIES TIMEOUT 300)
foreach(scenario arguments when_settled size_limit age_limit held purge in_flight dead_letters upgrade older_broker)
  add_test(NAME process.retention_${scenario} COMMAND ${OWN_NETWORK}
    ${PROCESS_DIR}/cli/retention_test.py ${CMAKE_BINARY_DIR}/bin ${scenario})
  set_tests_properties(process.retention_${scenario} PROPERTIES TIMEOUT 300 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
endforeach()
add_test(NAME process.dump COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/cli/dump_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.dump PROPERTIES TIMEOUT 300)
add_test(NAME process.dump_directory COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/cli/dump_directory_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.dump_directory PROPERTIES TIMEOUT 300)

# Those of the contract that are built.
foreach(program mortarmqd mortarmq sim mortarmq-bench mortarmq-hash-token mortarmq-dump mqtt_pub mqtt_sub mqtt-bridge)
  if(TARGET ${program})
    list(APPEND CONTRACT_PROGRAMS $<TARGET_FILE:${program}>)
  endif()
endforeach()

add_test(NAME process.programs COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/cli/programs_test.sh ${CONTRACT_PROGRAMS})
