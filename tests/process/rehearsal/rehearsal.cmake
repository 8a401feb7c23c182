# The rehearsal itself measures pauses, so it runs in tools/nightly.
add_test(NAME process.rehearsal_audit COMMAND python3 -B ${PROCESS_DIR}/rehearsal/audit_test.py)

# With default properties, librdkafka waits for a minute.
if(NOT MORTAR_ASAN)
  add_test(NAME process.rehearsal_frozen_leader COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/rehearsal/rehearsal.py
    --bin ${CMAKE_BINARY_DIR}/bin --fault frozen-leader --properties generated --pause-max 45)
  set_tests_properties(process.rehearsal_frozen_leader PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77 FIXTURES_REQUIRED kafka_clients LABELS full)
endif()
