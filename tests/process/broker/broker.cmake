# The broker as a process: configuration, failover, upgrades, monitoring and bad clients.
add_test(NAME process.config_schema COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/config_schema_test.py $<TARGET_FILE:mortarmqd> ${CMAKE_SOURCE_DIR}/tools/config.schema.json)
set_tests_properties(process.config_schema PROPERTIES TIMEOUT 300)
add_test(NAME process.metrics COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/metrics_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.metrics PROPERTIES TIMEOUT 300)
add_test(NAME process.upgrade COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/upgrade_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.upgrade PROPERTIES TIMEOUT 300)
add_test(NAME process.rolling_upgrade COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/rolling_upgrade_test.sh ${CMAKE_BINARY_DIR})
add_test(NAME process.rolling_upgrade_from_format_2
  COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/rolling_upgrade_test.sh ${CMAKE_BINARY_DIR} 664dbe9)
set_tests_properties(process.rolling_upgrade process.rolling_upgrade_from_format_2 PROPERTIES TIMEOUT 3600 SKIP_RETURN_CODE 77)
add_test(NAME process.frozen_format2 COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/frozen_format2_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.frozen_format2 PROPERTIES TIMEOUT 300)
add_test(NAME process.released_cursor COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/released_cursor_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.released_cursor PROPERTIES TIMEOUT 300)
add_test(NAME process.descriptor_limit COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/descriptor_limit_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.descriptor_limit PROPERTIES TIMEOUT 300)
add_test(NAME process.topics_volume COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/topics_volume_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.topics_volume PROPERTIES TIMEOUT 300)
add_test(NAME process.dismissal COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/dismissal_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.dismissal PROPERTIES TIMEOUT 300)
add_test(NAME process.many_topics COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/many_topics_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.many_topics PROPERTIES TIMEOUT 600)
foreach(load large_messages many_partitions)
  add_test(NAME process.load_${load} COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/load_test.py ${CMAKE_BINARY_DIR}/bin ${load})
  set_tests_properties(process.load_${load} PROPERTIES TIMEOUT 600 RUN_SERIAL TRUE LABELS full)
endforeach()
add_test(NAME process.broker_arguments COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/broker_arguments_test.sh ${CMAKE_BINARY_DIR}/bin)
foreach(name settings reload)
  add_test(NAME process.${name} COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/${name}_test.py ${CMAKE_BINARY_DIR}/bin)
  set_tests_properties(process.${name} PROPERTIES TIMEOUT 300)
endforeach()
add_test(NAME process.package_scripts COMMAND ${PROCESS_DIR}/broker/package_scripts_test.sh)
add_test(NAME process.dashboard COMMAND ${PROCESS_DIR}/broker/dashboard_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.dashboard PROPERTIES TIMEOUT 300)

if(MORTAR_ASAN)
  # They keep freed memory, and make each connection dear; leaks they look for themselves when the broker ends.
  set(HOSTILE_WEB_LIMITS 512 inf)
else()
  set(HOSTILE_WEB_LIMITS 16 inf)
endif()

add_test(NAME process.hostile_web COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/hostile_web_test.py ${CMAKE_SOURCE_DIR} $<TARGET_FILE:mortarmqd> ${HOSTILE_WEB_LIMITS})
set_tests_properties(process.hostile_web PROPERTIES TIMEOUT 300)
add_test(NAME process.killround COMMAND ${OWN_NETWORK} ${CMAKE_SOURCE_DIR}/tools/killround --rounds 1 --within 60000 --bin ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.killround PROPERTIES TIMEOUT 300)

# How soon writes go on is judged where nothing else runs; here it only must.
foreach(hit "kill leader" "kill two" "kill all" "stop leader")
  string(REPLACE " " "_" name ${hit})
  separate_arguments(words UNIX_COMMAND "--${hit}")
  add_test(NAME process.killround_${name} COMMAND ${OWN_NETWORK} ${CMAKE_SOURCE_DIR}/tools/killround --nodes 3 ${words} --rounds 1
    --within 60000 --bin ${CMAKE_BINARY_DIR}/bin)
  set_tests_properties(process.killround_${name} PROPERTIES TIMEOUT 300)
endforeach()

add_test(NAME process.partition COMMAND ${PROCESS_DIR}/broker/partition_test.sh ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.partition PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77)

if(NOT MORTAR_ASAN)
  # A sanitizer prints its own report after the broker's.
  add_executable(crashing_program tests/process/broker/crashing_program.cc tools/programs/mortarmqd/crash_log.cc)
  target_link_libraries(crashing_program PRIVATE mortar_client mortar_flags Threads::Threads)
  add_test(NAME process.crash COMMAND ${OWN_NETWORK}
    python3 -B ${PROCESS_DIR}/broker/crash_test.py ${CMAKE_BINARY_DIR}/bin $<TARGET_FILE:crashing_program>)
  set_tests_properties(process.crash PROPERTIES TIMEOUT 300)

  # Sanitizers do not work behind another preloaded library.
  add_library(fail_once MODULE tests/process/broker/fail_once.cc)
  target_link_libraries(fail_once PRIVATE mortar_flags ${CMAKE_DL_LIBS})
  add_test(NAME process.disk_errors COMMAND ${OWN_NETWORK}
    python3 -B ${PROCESS_DIR}/broker/disk_errors_test.py ${CMAKE_BINARY_DIR}/bin $<TARGET_FILE:fail_once>)
  set_tests_properties(process.disk_errors PROPERTIES TIMEOUT 300)
  add_library(hold_writes MODULE tests/process/broker/hold_writes.cc)
  target_link_libraries(hold_writes PRIVATE mortar_flags ${CMAKE_DL_LIBS})
  add_library(shift_clock MODULE tests/process/broker/shift_clock.cc)
  target_link_libraries(shift_clock PRIVATE mortar_flags ${CMAKE_DL_LIBS})
  add_test(NAME process.wall_clock COMMAND ${OWN_NETWORK}
    python3 -B ${PROCESS_DIR}/broker/wall_clock_test.py ${CMAKE_BINARY_DIR}/bin $<TARGET_FILE:shift_clock>)
  set_tests_properties(process.wall_clock PROPERTIES TIMEOUT 300)
  foreach(suite Failover FullFollower LostFiles Restores)
    add_test(NAME process.second_faults_${suite} COMMAND ${OWN_NETWORK}
      python3 -B ${PROCESS_DIR}/broker/second_faults_test.py ${CMAKE_BINARY_DIR}/bin $<TARGET_FILE:hold_writes> ${suite})
    set_tests_properties(process.second_faults_${suite} PROPERTIES TIMEOUT 600 SKIP_REGULAR_EXPRESSION "OK [(]skipped")
  endforeach()
  set_tests_properties(process.second_faults_LostFiles PROPERTIES LABELS full)
  foreach(scenario held_writes held_writes_in_format_1 corrupt_creation frozen frozen_and_corrupt)
    add_test(NAME process.young_topic_${scenario} COMMAND ${OWN_NETWORK}
      ${PROCESS_DIR}/broker/young_topic_test.py ${CMAKE_BINARY_DIR}/bin $<TARGET_FILE:hold_writes> ${scenario})
    set_tests_properties(process.young_topic_${scenario} PROPERTIES TIMEOUT 300 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1)
  endforeach()

  add_library(cold_cache MODULE tests/process/broker/cold_cache.cc)
  target_link_libraries(cold_cache PRIVATE mortar_flags ${CMAKE_DL_LIBS})
  foreach(suite OneNode LostTail LostTail.test_zeroed_round)
    add_test(NAME process.disk_faults_${suite} COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/disk_faults_test.py
      ${CMAKE_BINARY_DIR}/bin $<TARGET_FILE:hold_writes> $<TARGET_FILE:cold_cache> ${suite})
    set_tests_properties(process.disk_faults_${suite} PROPERTIES TIMEOUT 600)
  endforeach()
  set_tests_properties(process.disk_faults_LostTail PROPERTIES LABELS full)
endif()

foreach(suite OneNode Cluster)
  add_test(NAME process.tls_${suite} COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/broker/tls_test.py ${CMAKE_BINARY_DIR}/bin ${suite})
  set_tests_properties(process.tls_${suite} PROPERTIES TIMEOUT 300 ENVIRONMENT PYTHONDONTWRITEBYTECODE=1 LABELS asan)
endforeach()

foreach(suite Refusals Unusual)
  add_test(NAME process.certificate_${suite} COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/certificate_test.py ${CMAKE_BINARY_DIR}/bin ${suite})
  set_tests_properties(process.certificate_${suite} PROPERTIES TIMEOUT 300 LABELS asan)
endforeach()
add_test(NAME process.name_outage COMMAND python3 -B ${PROCESS_DIR}/broker/name_outage_test.py ${CMAKE_BINARY_DIR}/bin)
set_tests_properties(process.name_outage PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77)

mortar_process_suites(ContractCodes HostileClients QuorumLevels Refusals Shutdown)
if(NOT MORTAR_ASAN)
  # Sanitizers would exceed its memory limit.
  mortar_process_suites(HostileLoad)
  add_test(NAME process.memory_bound COMMAND ${OWN_NETWORK} python3 -B ${PROCESS_DIR}/broker/memory_bound.py ${CMAKE_BINARY_DIR}/bin)
  set_tests_properties(process.memory_bound PROPERTIES TIMEOUT 1800 LABELS full)
endif()
