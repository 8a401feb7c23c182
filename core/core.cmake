# Each directory of core is an object library, mortar_core_<directory>; files directly in core form mortar_core_broker.
# Three archives are made of them: mortar_core holds all, mortar_broker all but MQTT, mortar_client only what a client needs.
file(GLOB_RECURSE CORE_SOURCES CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} core/*.cc)
foreach(source ${CORE_SOURCES})
  set(part mortar_core_broker)
  if(source MATCHES "^core/([^/]+)/")
    set(part mortar_core_${CMAKE_MATCH_1})
  endif()
  if(NOT TARGET ${part})
    add_library(${part} OBJECT)
    target_link_libraries(${part} PRIVATE
      mortar_flags fmt::fmt nlohmann_json::nlohmann_json roaring::roaring Boost::context PkgConfig::ISAL PkgConfig::SODIUM)
    mortar_compile_in_batches(${part} 14)
    list(APPEND MORTAR_CORE_PARTS ${part})
  endif()
  target_sources(${part} PRIVATE ${source})
endforeach()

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
target_sources(mortar_core_web PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/core/web/pages.cc)
include(core/admin/dashboard.cmake)
mortar_compile_alone(${CMAKE_CURRENT_BINARY_DIR}/core/web/pages.cc ${CMAKE_CURRENT_BINARY_DIR}/core/admin/dashboard_html.cc)

function(mortar_core_archive target)
  list(TRANSFORM ARGN REPLACE "(.+)" "$<TARGET_OBJECTS:\\1>" OUTPUT_VARIABLE objects)
  add_library(${target} STATIC ${objects})
  # An installed library must not pass our flags on to applications.
  target_link_libraries(${target} PUBLIC $<BUILD_INTERFACE:mortar_flags> fmt::fmt
    PRIVATE Boost::context PkgConfig::ISAL PkgConfig::SODIUM)
endfunction()

mortar_core_archive(mortar_client mortar_core_base mortar_core_env mortar_core_fiber mortar_core_wire mortar_core_client)
mortar_core_archive(mortar_core ${MORTAR_CORE_PARTS})
target_link_libraries(mortar_core PRIVATE roaring::roaring PkgConfig::CODECS PkgConfig::RE2)
list(REMOVE_ITEM MORTAR_CORE_PARTS mortar_core_mqtt)
mortar_core_archive(mortar_broker ${MORTAR_CORE_PARTS})
target_link_libraries(mortar_broker PRIVATE roaring::roaring PkgConfig::CODECS PkgConfig::RE2)

if(MORTAR_COVERAGE)
  foreach(part ${MORTAR_CORE_PARTS})
    target_compile_options(${part} PRIVATE --coverage -O1)
  endforeach()
  add_link_options(--coverage)
else()
  mortar_precompile_headers(${MORTAR_CORE_PARTS})
  mortar_optimize_lightly(mortar_core_admin mortar_core_broker mortar_core_http mortar_core_service)
endif()
