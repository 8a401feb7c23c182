# core is compiled into object libraries, of which three archives are made: mortar_core holds all, mortar_broker all but MQTT, and
# mortar_client only what a client needs.
set(MORTAR_CLIENT_PARTS mortar_core_base mortar_core_client)
set(MORTAR_BROKER_PARTS ${MORTAR_CLIENT_PARTS} mortar_core_data_path mortar_core_control)
foreach(part ${MORTAR_BROKER_PARTS} mortar_core_mqtt)
  add_library(${part} OBJECT)
  target_link_libraries(${part} PRIVATE
    mortar_flags fmt::fmt nlohmann_json::nlohmann_json roaring::roaring Boost::context PkgConfig::ISAL PkgConfig::SODIUM)
endforeach()

# Each file goes into the first batch that matches it.
file(GLOB_RECURSE CORE_SOURCES CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} core/*.cc)
mortar_batch(mortar_core_base CORE_SOURCES base base/* env/* fiber/*)
mortar_batch(mortar_core_client CORE_SOURCES client wire/* client/*)
mortar_batch(mortar_core_mqtt CORE_SOURCES mqtt mqtt/*)

# The parts of the storage directories that run only at a start or after a fault.
mortar_batch(mortar_core_control CORE_SOURCES replica log/surviving_* log/corruption_survey partition/directory_check
  partition/leftovers partition/lost_markers partition/salvage partition/stand_ins partition/survey)

# The data path is what runs for each message, request or tick, and the status, which the simulator's checkers read all the time.
# It is fully optimized.
mortar_batch(mortar_core_data_path CORE_SOURCES log log/* node/*_disk node/disk_monitor)
mortar_batch(mortar_core_data_path CORE_SOURCES produce partition/* produce/*)
mortar_batch(mortar_core_data_path CORE_SOURCES replication peer/* replica/replication/* replica/leader_role replica/node
  replica/replicated_log replica/membership/*_guard replica/membership/member_directory
  replica/election/heartbeat_sender replica/election/lease)
mortar_batch(mortar_core_data_path CORE_SOURCES read batch/* read/* cold/* compact/key_* compact/compaction_pass
  retention/log_trimmer retention/topic_agenda)
mortar_batch(mortar_core_data_path CORE_SOURCES deliver deliver/* ledger/* group/member group/ownership)
mortar_batch(mortar_core_data_path CORE_SOURCES session session/access session/connection session/dispatch session/*_handler
  session/native_terms session/read_* leader/leader_office frontend/request_reader
  import/range_validation web/message_stream web/websocket
  meta/acl_table meta/authorization meta/catalog meta/metadata_log meta/tier_policy meta/topic_retention node/peer_settings
  tier/store_witness admin/status_reporter broker/status service/progress_report)
mortar_batch(mortar_core_data_path CORE_SOURCES kafka_data kafka/protocol/fields kafka/protocol/message_codec
  kafka/protocol/record_rules kafka/protocol/requests kafka/protocol/unpacked_batch kafka/server/call kafka/server/connection
  kafka/server/dispatch kafka/server/response_queue kafka/server/fetch/* kafka/server/produce/* kafka/server/shares/share_reader
  kafka/server/handlers/serve_fetch kafka/server/handlers/serve_produce)
# Retention reads all offsets of a topic's groups in one turn, and there can be millions.
mortar_batch(mortar_core_data_path CORE_SOURCES kafka_data kafka/groups/group_holds kafka/groups/group_topics)

# The rest is optimized lightly.
mortar_batch(mortar_core_control CORE_SOURCES replica replica/* leader/*)
mortar_batch(mortar_core_control CORE_SOURCES meta meta/* node/*)
mortar_batch(mortar_core_control CORE_SOURCES kafka_server kafka/server/*)
mortar_batch(mortar_core_control CORE_SOURCES kafka kafka/*)
mortar_batch(mortar_core_control CORE_SOURCES upkeep backup/* compact/* retention/* tier/*)
mortar_batch(mortar_core_control CORE_SOURCES broker *)

# tests/process/lint/core_symbols.allow permits certain symbols in these object files only.
mortar_compile_alone(core/http/http_request.cc core/base/assert.cc core/base/hash.cc core/ledger/cursor.cc
  core/ledger/portable_bitmap.cc core/env/fiber.cc core/batch/compression.cc core/batch/decompression.cc core/kafka/protocol/regex.cc)
# A C program links these two without the C++ runtime.
mortar_compile_alone(core/mqtt/client.cc core/mqtt/packet.cc)

# What a browser gets on listen_ws.
foreach(page DEMO_HTML:core/web/demo.html DEMO_CSS:core/web/demo.css DEMO_JS:core/web/demo.js)
  string(REPLACE ":" ";" page ${page})
  list(GET page 0 name)
  list(GET page 1 file)
  file(READ ${file} MORTAR_${name})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${file})
endforeach()
configure_file(core/web/pages.cc.in core/web/pages.cc @ONLY)
target_sources(mortar_core_control PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/core/web/pages.cc)
include(core/admin/dashboard.cmake)
set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/core/web/pages.cc ${CMAKE_CURRENT_BINARY_DIR}/core/admin/dashboard_html.cc
  PROPERTIES UNITY_GROUP broker)

function(mortar_core_archive target)
  list(TRANSFORM ARGN REPLACE "(.+)" "$<TARGET_OBJECTS:\\1>" OUTPUT_VARIABLE objects)
  add_library(${target} STATIC ${objects})
  # An installed library must not pass our flags on to applications.
  target_link_libraries(${target} PUBLIC $<BUILD_INTERFACE:mortar_flags> fmt::fmt
    PRIVATE Boost::context PkgConfig::ISAL PkgConfig::SODIUM)
endfunction()

mortar_core_archive(mortar_client ${MORTAR_CLIENT_PARTS})
mortar_core_archive(mortar_core ${MORTAR_BROKER_PARTS} mortar_core_mqtt)
target_link_libraries(mortar_core PRIVATE roaring::roaring PkgConfig::CODECS PkgConfig::RE2)
mortar_core_archive(mortar_broker ${MORTAR_BROKER_PARTS})
target_link_libraries(mortar_broker PRIVATE roaring::roaring PkgConfig::CODECS PkgConfig::RE2)

if(MORTAR_COVERAGE)
  foreach(part ${MORTAR_BROKER_PARTS})
    target_compile_options(${part} PRIVATE --coverage -O1)
  endforeach()
  add_link_options(--coverage)
else()
  mortar_precompile_headers(${MORTAR_CLIENT_PARTS} mortar_core_mqtt)
  mortar_precompile_headers(BROKER mortar_core_data_path)
  mortar_optimize_lightly(mortar_core_control)
endif()
