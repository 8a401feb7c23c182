# Every program, with its sources. Adds the program to the build; what else it links follows in its own lines.
function(mortar_program name)
  add_executable(${name} ${ARGN})
  target_link_libraries(${name} PRIVATE mortar_core mortar_flags)
endfunction()

mortar_program(errors_doc tools/errors_doc.cc)
mortar_program(config_doc tools/config_doc.cc)
mortar_program(mortarmq-hash-token tools/hash_token.cc tools/common/program.cc)
target_link_libraries(mortarmq-hash-token PRIVATE PkgConfig::SODIUM)

mortar_program(mortarmqd tools/mortarmqd.cc tools/common/program.cc)
pkg_check_modules(SYSTEMD REQUIRED IMPORTED_TARGET libsystemd)
target_link_libraries(mortarmqd PRIVATE mortar_io_real CLI11::CLI11 PkgConfig::SYSTEMD)

mortar_program(sim sim/main.cc)
target_link_libraries(sim PRIVATE mortar_sim CLI11::CLI11)
if(NOT MORTAR_ASAN AND NOT MORTAR_FUZZ)
  # Each run builds a world of small objects and takes it down: a sixth faster so. Sanitizers have a malloc of their own.
  find_library(MORTAR_MIMALLOC mimalloc REQUIRED)
  target_link_libraries(sim PRIVATE ${MORTAR_MIMALLOC})
endif()
mortar_program(mortarmq-dump tools/dump.cc tools/common/program.cc)

file(GLOB CLI_SOURCES CONFIGURE_DEPENDS tools/cli/*.cc)
mortar_program(mortarmq tools/mortarmq.cc ${CLI_SOURCES} tools/common/program.cc)
target_link_libraries(mortarmq PRIVATE mortar_io_real CLI11::CLI11 nlohmann_json::nlohmann_json)
file(GLOB BENCH_SOURCES CONFIGURE_DEPENDS tools/bench/*.cc)
mortar_program(mortarmq-bench ${BENCH_SOURCES} tools/cli/http_get.cc tools/common/program.cc)
target_link_libraries(mortarmq-bench PRIVATE mortar_io_real CLI11::CLI11 nlohmann_json::nlohmann_json)

# Real brokers under the simulator's workload and checkers.
mortar_program(realsim tools/realsim/main.cc tools/realsim/cluster_stats.cc tools/realsim/broker_disk.cc tools/realsim/choices.cc
  tools/realsim/proxy.cc tools/realsim/kernel_network.cc
  tools/realsim/last_look.cc tools/realsim/real_broker.cc tools/realsim/run.cc tools/realsim/socket.cc
  tools/bench/broker_process.cc tools/bench/cluster.cc tools/bench/disk_probe.cc
  tools/bench/http.cc tools/bench/workspace.cc
  tools/cli/http_get.cc tools/common/program.cc)
target_link_libraries(realsim PRIVATE mortar_sim mortar_io_real CLI11::CLI11 nlohmann_json::nlohmann_json)
add_library(realsim_preload MODULE tools/realsim/preload.cc)
target_link_libraries(realsim_preload PRIVATE mortar_flags ${CMAKE_DL_LIBS})
set_target_properties(realsim_preload PROPERTIES PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_dependencies(realsim realsim_preload mortarmqd)

# MQTT. TLS is theirs alone: broker and library do without OpenSSL.
find_package(OpenSSL 3 REQUIRED)
add_library(mortar_mqtt STATIC tools/mqtt/program.cc tools/mqtt/tls_net.cc tools/cli/line_reader.cc tools/cli/output.cc
  tools/common/program.cc)
target_link_libraries(mortar_mqtt PUBLIC mortar_io_real CLI11::CLI11 PRIVATE OpenSSL::SSL)
mortar_program(mqtt_pub tools/mqtt/pub.cc)
mortar_program(mqtt_sub tools/mqtt/sub.cc)
mortar_program(mqtt-bridge tools/mqtt/bridge.cc)
foreach(program mqtt_pub mqtt_sub mqtt-bridge)
  target_link_libraries(${program} PRIVATE mortar_mqtt)
endforeach()

# Manual pages and completions are what the programs say of themselves.
function(mortar_program_file program folder name)
  set(file ${CMAKE_BINARY_DIR}/share/${name})
  add_custom_command(OUTPUT ${file} COMMAND ${ARGN} > ${file} DEPENDS ${program} tools/manpage VERBATIM)
  install(FILES ${file} DESTINATION ${folder} COMPONENT programs)
  set_property(DIRECTORY APPEND PROPERTY MORTAR_PROGRAM_FILES ${file})
endfunction()
function(mortar_manual program section what)
  mortar_program_file(${program} ${CMAKE_INSTALL_MANDIR}/man${section} ${program}.${section}
    ${CMAKE_SOURCE_DIR}/tools/manpage $<TARGET_FILE:${program}> ${section} ${what})
endfunction()
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/share)
mortar_manual(mortarmqd 8 "the MortarMQ message broker")
mortar_manual(mortarmq 1 "command line of the MortarMQ message broker")
mortar_manual(mortarmq-hash-token 1 "makes client tokens of MortarMQ, and their digests")
mortar_manual(mortarmq-dump 1 "prints the files of MortarMQ as text, checksums verified")
mortar_manual(mortarmq-bench 1 "load generator and latency report of MortarMQ")
mortar_manual(mqtt_pub 1 "publishes to an MQTT broker")
mortar_manual(mqtt_sub 1 "prints what an MQTT broker delivers")
mortar_manual(mqtt-bridge 1 "joins an MQTT broker to a MortarMQ cluster, both ways")
mortar_program_file(mortarmq ${CMAKE_INSTALL_DATADIR}/bash-completion/completions mortarmq mortarmq completion bash)
mortar_program_file(mortarmq ${CMAKE_INSTALL_DATADIR}/zsh/site-functions _mortarmq mortarmq completion zsh)
mortar_program_file(mortarmq ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d mortarmq.fish mortarmq completion fish)
get_property(program_files DIRECTORY PROPERTY MORTAR_PROGRAM_FILES)
add_custom_target(program_files ALL DEPENDS ${program_files})

# What people use; tests are built besides.
add_custom_target(programs DEPENDS mortarmqd mortarmq sim mortarmq-dump mortarmq-hash-token mortarmq-bench mqtt_pub mqtt_sub
  mqtt-bridge program_files)
