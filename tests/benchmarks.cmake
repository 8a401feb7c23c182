# Tests that have speed limits (tests/speed_limits.h), run with those limits checked. They need an idle machine, so ctest runs them
# only on request: ctest --test-dir build -C benchmark -L benchmark
function(mortar_benchmark name)
  add_test(NAME benchmark.${name} CONFIGURATIONS benchmark COMMAND ${ARGN})
  set_tests_properties(benchmark.${name} PROPERTIES LABELS benchmark ENVIRONMENT MORTAR_CHECK_SPEED=1 RUN_SERIAL TRUE TIMEOUT 600)
endfunction()

mortar_benchmark(event_loop unit_tests --gtest_filter=RealScheduler.*:RealNet.*)
foreach(suite HostileClients HostileLoad QuorumLevels Shutdown)
  if(DEFINED ${suite}_COMMAND)
    mortar_benchmark(${suite} ${${suite}_COMMAND})
  endif()
endforeach()
# The last argument: a PUB may take ten times as long as without the hostile clients.
mortar_benchmark(hostile_web ${PROCESS_DIR}/broker/hostile_web_test.py ${CMAKE_SOURCE_DIR} $<TARGET_FILE:mortarmqd> 16 10)
if(NOT MORTAR_ASAN)
  foreach(scenario deletion retention retention_failover groups fetch slow_follower)
    set(recovery python3 -B ${PROCESS_DIR}/broker/recovery_times.py ${CMAKE_BINARY_DIR}/bin --only ${scenario})
    mortar_benchmark(recovery_${scenario} ${recovery} --rounds 3)
    add_test(NAME process.recovery_${scenario} COMMAND ${OWN_NETWORK} ${recovery} --functional)
    set_tests_properties(process.recovery_${scenario} PROPERTIES TIMEOUT 600 LABELS full)
  endforeach()
endif()
