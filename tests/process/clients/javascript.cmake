# The JavaScript client.
# Further arguments are the command. Tests that use the package ws find Debian's copy.
function(mortar_javascript_test name tier)
  add_test(NAME process.javascript_${name} COMMAND ${OWN_NETWORK} ${ARGN})
  set_tests_properties(process.javascript_${name} PROPERTIES TIMEOUT 900 SKIP_RETURN_CODE 77 ENVIRONMENT NODE_PATH=/usr/share/nodejs)
  if(tier STREQUAL full)
    set_tests_properties(process.javascript_${name} PROPERTIES LABELS full)
  endif()
endfunction()

set(js_tests python3 -B ${PROCESS_DIR}/clients/javascript_test.py ${CMAKE_BINARY_DIR}/bin)
set(js_scenarios python3 -B ${PROCESS_DIR}/clients/scenarios/run.py ${CMAKE_BINARY_DIR}/bin)
set(js_driver node ${PROCESS_DIR}/clients/scenarios/node_driver.mjs)
mortar_javascript_test(bundle default python3 -B ${CMAKE_SOURCE_DIR}/tools/js/bundle --check)
mortar_javascript_test(model default node ${PROCESS_DIR}/clients/javascript_model.mjs)
mortar_javascript_test(api default ${js_tests} Package Api)
mortar_javascript_test(scenarios default ${js_scenarios} -- ${js_driver})
mortar_javascript_test(scenarios_full full ${js_scenarios} --tier full -- ${js_driver})
mortar_javascript_test(scenarios_websocket full ${js_scenarios} --tier default --tier full --websocket -- ${js_driver} ws)
mortar_javascript_test(websockets full ${js_tests} WebSockets)
mortar_javascript_test(package full ${PROCESS_DIR}/clients/javascript_package_test.sh ${CMAKE_BINARY_DIR}/bin)

include(${PROCESS_DIR}/clients/python.cmake)
