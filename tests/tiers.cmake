# Test tiers, by ctest label. This file is included last and matches tests by name.
#   (no label)  the default tier: tools/test
#   full        only in tools/test --all
#   asan        also run with sanitizers by tools/test --all (unit tests get this label in tests.cmake)
# A test may also set these labels where it is registered.
get_property(REGISTERED_TESTS DIRECTORY PROPERTY TESTS)

# Adds LABEL to the tests whose whole name matches one of the regular expressions that follow it.
function(mortar_label label)
  list(JOIN ARGN "|" names)
  list(FILTER REGISTERED_TESTS INCLUDE REGEX "^(${names})$")
  set_property(TEST ${REGISTERED_TESTS} APPEND PROPERTY LABELS ${label})
endfunction()

mortar_label(full
  # They need a browser.
  "process.(dashboard|js_client|page)"
  # They need Mosquitto or Prometheus, whose Debian packages start a service.
  "process.(mqtt|mqtt_bridge|mqtt_rules|pages|metrics)"
  # They need debootstrap, tshark or Spin.
  "process.(package|wireshark)" "model[.].*"
  # They take long.
  "process.(bench|compare|HostileLoad|operations|rolling_upgrade.*|readme|second_faults_FullFollower)" "sim[.](sweep|crashpoints).*")

mortar_label(asan
  "sim[.].*"
  "process.kafka_(smoke|fetch|committed_reading|compaction|transactions|frozen_transactions)"
  "process.(ContractCodes|HostileClients|QuorumLevels|Refusals|Shutdown|hostile_web|killround.*)")
set(SIMULATED_TESTS ${REGISTERED_TESTS})
list(FILTER SIMULATED_TESTS INCLUDE REGEX "^(sim[.].*|process[.]determinism)$")
set_tests_properties(${SIMULATED_TESTS} PROPERTIES ${SIMULATED_ENVIRONMENT})
add_custom_target(asan_tests)
add_dependencies(asan_tests unit_tests sim mortarmqd mortarmq mortarmq-dump mqtt-bridge store_driver)

# These start before the short unit tests, so that a run does not end with one long test on one core.
set_property(TEST ${REGISTERED_TESTS} PROPERTY COST 100)
set_property(TEST ${FROZEN_SEED_TESTS} PROPERTY COST 200)
# These mostly wait, so they run beside the regressions, which keep the cores busy.
set(WAITING_TESTS ${REGISTERED_TESTS})
list(FILTER WAITING_TESTS INCLUDE REGEX "^process[.](upgrade_from_.*|retention_holds|slow_handler|cpp_scenarios)$")
set_property(TEST ${WAITING_TESTS} PROPERTY COST 300)
