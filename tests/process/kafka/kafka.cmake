# The Kafka listener with real clients. Only process.kafka_smoke is in the default tier; it needs nothing but kcat.
set(KAFKA_TESTS ${PROCESS_DIR}/kafka)

# mortar_kafka_test(NAME FILE [TEST...])
function(mortar_kafka_test name file)
  add_test(NAME process.kafka_${name} COMMAND ${OWN_NETWORK} python3 -B ${KAFKA_TESTS}/${file} ${CMAKE_BINARY_DIR}/bin ${ARGN})
  set_tests_properties(process.kafka_${name} PROPERTIES TIMEOUT 600 SKIP_RETURN_CODE 77)
endfunction()

# mortar_kafka_client_test(NAME FILE [TEST...]): a test that needs the installed clients.
function(mortar_kafka_client_test name file)
  mortar_kafka_test(${name} ${file} ${ARGN})
  set_tests_properties(process.kafka_${name} PROPERTIES FIXTURES_REQUIRED kafka_clients LABELS full)
endfunction()

mortar_kafka_test(smoke smoke_test.py)
mortar_kafka_test(setup setup_test.py)
mortar_kafka_test(status status_test.py)
if(NOT MORTAR_ASAN)
  mortar_kafka_test(memory memory_test.py)
  set_tests_properties(process.kafka_memory PROPERTIES LABELS full)
endif()

# It downloads, so it does not get a network of its own.
add_test(NAME process.kafka_install_clients COMMAND python3 -B ${KAFKA_TESTS}/install_clients.py)
set_tests_properties(process.kafka_install_clients PROPERTIES TIMEOUT 1800 FIXTURES_SETUP kafka_clients)
set_tests_properties(process.kafka_setup process.kafka_status process.kafka_install_clients PROPERTIES LABELS full)

foreach(client java4 java3 kcat confluent_kafka confluent_kafka_idempotent kafka_python3 kafka_python2 kafkajs franz_go sarama)
  mortar_kafka_client_test(failover_${client} failover_test.py Failover.test_${client})
endforeach()
foreach(name records groups security tools group_retention corrupt_offsets)
  mortar_kafka_client_test(${name} ${name}_test.py)
endforeach()
if(NOT MORTAR_ASAN)
  mortar_kafka_client_test(overload overload_test.py)
endif()
foreach(name connect flink spark)
  mortar_kafka_client_test(example_${name} examples_test.py Examples.test_${name})
endforeach()
mortar_kafka_client_test(topics topics_test.py)
mortar_kafka_client_test(differential differential/differential_test.py)
