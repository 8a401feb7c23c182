# The programs sim and realsim.
add_test(NAME process.sim_arguments COMMAND ${PROCESS_DIR}/sim/sim_arguments_test.sh $<TARGET_FILE:sim>)
add_test(NAME process.page COMMAND ${PROCESS_DIR}/sim/page_test.sh $<TARGET_FILE:sim>)
set_tests_properties(process.page PROPERTIES TIMEOUT 300)
add_test(NAME process.sim_serve_page COMMAND python3 -B ${PROCESS_DIR}/sim/serve_page_test.py $<TARGET_FILE:sim>)
set_tests_properties(process.sim_serve_page PROPERTIES TIMEOUT 900 LABELS full)
add_test(NAME process.sweep COMMAND ${PROCESS_DIR}/sim/sweep_test.sh $<TARGET_FILE:sim>)
add_test(NAME process.hash_coverage COMMAND ${PROCESS_DIR}/sim/hash_coverage_test.sh $<TARGET_FILE:sim>)
add_test(NAME process.sim_handler COMMAND ${PROCESS_DIR}/sim/handler_test.sh $<TARGET_FILE:sim>)
add_test(NAME process.sim_serve COMMAND ${PROCESS_DIR}/sim/serve_test.sh $<TARGET_FILE:sim> 1 kill,power,partition 6s)
add_test(NAME process.sim_serve_swarm COMMAND ${PROCESS_DIR}/sim/serve_test.sh $<TARGET_FILE:sim> 8 swarm 30s)
add_test(NAME process.sim_serve_kafka COMMAND ${PROCESS_DIR}/sim/serve_kafka_test.sh $<TARGET_FILE:sim>)
add_test(NAME process.sim_tutorial COMMAND ${PROCESS_DIR}/sim/tutorial_test.sh $<TARGET_FILE:sim>)
add_test(NAME process.sim_tutorial_kafka COMMAND ${PYTHON_PACKAGES} confluent_kafka ${PROCESS_DIR}/sim/tutorial_kafka_test.sh $<TARGET_FILE:sim>)
set_tests_properties(process.sim_tutorial_kafka PROPERTIES FIXTURES_REQUIRED python_packages)
set_tests_properties(process.sim_handler process.sim_serve process.sim_serve_swarm process.sim_serve_kafka process.sim_tutorial
  process.sim_tutorial_kafka PROPERTIES TIMEOUT 900)
set_tests_properties(process.sim_serve_swarm process.sim_serve_kafka process.sim_tutorial process.sim_tutorial_kafka
  PROPERTIES LABELS full)

if(NOT MORTAR_ASAN)
  # A sanitizer will not stand behind another preloaded library.
  add_test(NAME process.realsim COMMAND ${OWN_NETWORK} ${PROCESS_DIR}/sim/realsim_test.sh ${CMAKE_BINARY_DIR}/bin)
  set_tests_properties(process.realsim PROPERTIES TIMEOUT 300)
  add_library(adjacent_arrays MODULE tests/process/sim/adjacent_arrays.cc)
  target_link_libraries(adjacent_arrays PRIVATE mortar_flags)
  add_test(NAME process.heap_layout COMMAND ${PROCESS_DIR}/sim/heap_layout_test.sh $<TARGET_FILE:sim> $<TARGET_FILE:adjacent_arrays>)
endif()

if(CMAKE_BUILD_TYPE STREQUAL "Release")
  add_test(NAME process.determinism COMMAND ${PROCESS_DIR}/sim/determinism.sh ${CMAKE_SOURCE_DIR} $<TARGET_FILE:sim>
    ${CMAKE_SOURCE_DIR}/build-debug/bin/sim ${CMAKE_SOURCE_DIR}/build-asan/bin/sim)
  set_tests_properties(process.determinism PROPERTIES TIMEOUT 600)
endif()
