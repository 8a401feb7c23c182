cmake_minimum_required(VERSION 4.4)
project(mortarmq VERSION 0.5.0 LANGUAGES C CXX)

if((CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
   OR (CMAKE_CXX_COMPILER_ID STREQUAL "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22))
  message(FATAL_ERROR "MortarMQ needs GCC 16 or Clang 22, but ${CMAKE_CXX_COMPILER} has version ${CMAKE_CXX_COMPILER_VERSION}. "
    "Name another compiler in CXX, and configure again with --fresh.")
endif()
# There are no modules, and CMake does not put a file that it scans for them into a unity build.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)

if(NOT PROJECT_IS_TOP_LEVEL)
  include(io-real/subproject.cmake)
  return()
endif()

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(CMAKE_ARCHIVE_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib)
include(GNUInstallDirs)

option(MORTAR_ASAN "address and undefined behaviour sanitizers" OFF)
option(MORTAR_FUZZ "build the libFuzzer targets (clang)" OFF)
option(MORTAR_UNITY "compile the files of a directory in batches (unity build)" ON)
option(MORTAR_COVERAGE "count the lines of core that run; tools/dev/coverage turns it on" OFF)
option(MORTAR_WERROR "treat compiler warnings as errors; tools/test turns it on" OFF)
set(MORTAR_FIBER_STACK_KB "" CACHE STRING "fiber stack size in KiB; empty = by build kind")

find_program(MORTAR_CCACHE ccache)
if(MORTAR_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  # Another worktree or clone finds what this one has compiled.
  # If ccache cannot tell that `c++` is GCC, as with a wrapper script, it shares no precompiled header and nothing that uses one.
  set(compiler_type auto)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    set(compiler_type gcc)
  endif()
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1
    CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_COMPILERTYPE=${compiler_type} ${MORTAR_CCACHE})
endif()
find_program(MORTAR_MOLD mold)
if(MORTAR_MOLD)
  # Debian 13's mold cannot read a linker script that GCC 16 gives it.
  include(CheckLinkerFlag)
  check_linker_flag(CXX -fuse-ld=mold MORTAR_MOLD_LINKS)
endif()
if(MORTAR_MOLD AND MORTAR_MOLD_LINKS)
  add_link_options(-fuse-ld=mold)
endif()

find_package(fmt CONFIG REQUIRED)
find_package(spdlog CONFIG REQUIRED)
find_package(nlohmann_json CONFIG REQUIRED)
find_package(CLI11 CONFIG REQUIRED)
find_package(roaring CONFIG REQUIRED)
find_package(Boost 1.74 CONFIG REQUIRED COMPONENTS context)
find_package(Threads REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(ISAL REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(SODIUM REQUIRED IMPORTED_TARGET libsodium)
pkg_check_modules(CODECS REQUIRED IMPORTED_TARGET zlib snappy liblz4 libzstd)
pkg_check_modules(RE2 REQUIRED IMPORTED_TARGET re2)

# The stack of a fiber: 64 KiB was measured enough for optimised code; sanitizers and -O0 need more.
set(MORTAR_STACK_KB 64)
if(MORTAR_ASAN OR MORTAR_FUZZ)
  set(MORTAR_STACK_KB 512)
elseif(CMAKE_BUILD_TYPE STREQUAL "Debug")
  set(MORTAR_STACK_KB 256)
endif()
if(MORTAR_FIBER_STACK_KB)
  set(MORTAR_STACK_KB ${MORTAR_FIBER_STACK_KB})
endif()

add_library(mortar_flags INTERFACE)
target_include_directories(mortar_flags INTERFACE ${CMAKE_SOURCE_DIR})
target_compile_definitions(mortar_flags INTERFACE
  MORTAR_FIBER_STACK_BYTES=${MORTAR_STACK_KB}*1024 MORTAR_VERSION="${PROJECT_VERSION}")
target_compile_options(mortar_flags INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Wold-style-cast -Wnon-virtual-dtor
  $<$<BOOL:${MORTAR_WERROR}>:-Werror> -fstack-clash-protection -fno-omit-frame-pointer -fno-plt
  -ffile-prefix-map=${CMAKE_SOURCE_DIR}/=)
target_link_options(mortar_flags INTERFACE -Wl,-z,now)
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT MORTAR_ASAN AND NOT MORTAR_FUZZ)
  # A frame larger than the guard page could jump over it.
  target_compile_options(mortar_flags INTERFACE -Wframe-larger-than=8192)
endif()
# The preset lint has no batches, and clang-tidy would not know these options.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND MORTAR_UNITY)
  # These passes of -O2 take about a tenth of the compile time, and find little in code that mostly calls, branches and copies.
  target_compile_options(mortar_flags INTERFACE -fno-inline-functions -fno-thread-jumps -fno-schedule-insns2 -fno-gcse
    -fno-rerun-cse-after-loop -fno-late-combine-instructions -fno-ext-dce -fno-tree-slp-vectorize -fno-ipa-icf -fno-ipa-vrp
    -fno-ipa-bit-cp)
endif()
if(MORTAR_ASAN)
  add_compile_options(-fsanitize=address,undefined -fno-sanitize-recover=all)
  add_link_options(-fsanitize=address,undefined)
endif()

include(tools/programs/targets.cmake)

# Dependencies point one way; tests/process/lint/layers.sh checks it.
include(core/core.cmake)

find_package(OpenSSL 3 REQUIRED)
file(GLOB STORE_SOURCES CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR}/io-real io-real/store/*.cc)
mortar_library(mortar_io_real io-real EXCEPT ${STORE_SOURCES})
mortar_compile_in_batches(mortar_io_real 0)
mortar_compile_alone(io-real/name_server.cc)
target_link_libraries(mortar_io_real PUBLIC mortar_client Threads::Threads PRIVATE spdlog::spdlog OpenSSL::SSL)

# A library of its own, so that the client library does not need libcurl.
find_package(CURL 7.88 REQUIRED)
find_package(pugixml CONFIG REQUIRED)
mortar_library(mortar_store io-real/store)
target_link_libraries(mortar_store PUBLIC mortar_io_real PRIVATE CURL::libcurl pugixml::pugixml OpenSSL::Crypto)

mortar_library(mortar_io_sim io-sim)
target_link_libraries(mortar_io_sim PUBLIC mortar_core)

mortar_library(mortar_nemesis nemesis)
mortar_compile_in_batches(mortar_nemesis 0)
target_link_libraries(mortar_nemesis PUBLIC mortar_io_sim)

# The model of delivery does not link core.
mortar_library(mortar_model sim/model)
target_link_libraries(mortar_model PUBLIC fmt::fmt)

file(GLOB_RECURSE SIM_SOURCES CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} sim/*.cc)
list(FILTER SIM_SOURCES EXCLUDE REGEX "^sim/model/")
# The simulator's Kafka messages are the broker's, with values in place of views.
set(KAFKA_SCRIPT ${CMAKE_SOURCE_DIR}/sim/base/kafka_messages.sed)
file(GLOB KAFKA_MESSAGES CONFIGURE_DEPENDS core/kafka/protocol/messages/*.h)
list(FILTER KAFKA_MESSAGES EXCLUDE REGEX "/common[.]h$")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${KAFKA_SCRIPT} ${KAFKA_MESSAGES})
foreach(header ${KAFKA_MESSAGES})
  cmake_path(GET header FILENAME name)
  execute_process(COMMAND sed -E -f ${KAFKA_SCRIPT} ${header} OUTPUT_VARIABLE text COMMAND_ERROR_IS_FATAL ANY)
  file(CONFIGURE OUTPUT generated/sim/base/kafka_messages/${name} CONTENT "@text@" @ONLY)
endforeach()
# What watches and checks each step of a run is fully optimized.
add_library(mortar_sim_checks OBJECT)
list(REMOVE_ITEM SIM_SOURCES sim/base/kafka_codec.cc)
mortar_batch(mortar_sim_checks SIM_SOURCES image base/* image/* state/* run/* trace/trace* availability/availability_checker)
mortar_batch(mortar_sim_checks SIM_SOURCES observe observe/* checkers/[a-d]*)
mortar_batch(mortar_sim_checks SIM_SOURCES checkers checkers/*)
mortar_precompile_headers(BROKER mortar_sim_checks)
# A run spends little time in the rest.
add_library(mortar_sim_scripts OBJECT sim/base/kafka_codec.cc)
mortar_batch(mortar_sim_scripts SIM_SOURCES workload workload/*)
mortar_batch(mortar_sim_scripts SIM_SOURCES kafka kafka/*)
mortar_batch(mortar_sim_scripts SIM_SOURCES acceptance acceptance/*)
mortar_batch(mortar_sim_scripts SIM_SOURCES drill availability/* drill/* regression/*)
mortar_batch(mortar_sim_scripts SIM_SOURCES commands *)
mortar_optimize_lightly(mortar_sim_scripts)
add_library(mortar_sim STATIC)
foreach(part mortar_sim_checks mortar_sim_scripts)
  target_link_libraries(${part} PRIVATE mortar_flags fmt::fmt nlohmann_json::nlohmann_json PkgConfig::CODECS)
  target_include_directories(${part} PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/generated)
  target_sources(mortar_sim PRIVATE $<TARGET_OBJECTS:${part}>)
endforeach()
target_include_directories(mortar_sim PUBLIC ${CMAKE_CURRENT_BINARY_DIR}/generated)
target_link_libraries(mortar_sim PUBLIC mortar_flags mortar_model mortar_io_sim mortar_nemesis mortar_io_real
  PRIVATE nlohmann_json::nlohmann_json PkgConfig::CODECS)
# The picture of a run is a page that the program carries.
file(READ sim/report/page.html MORTAR_PAGE)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS sim/report/page.html)
configure_file(sim/report/page.cc.in sim/page.cc @ONLY)
target_sources(mortar_sim PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/sim/page.cc)

mortar_precompile_headers(mortar_io_sim mortar_model)
mortar_precompile_headers(BROKER mortar_nemesis)

include(tools/programs/programs.cmake)

# It has a private name that another file of its directory also has.
mortar_compile_alone(nemesis/upgrade.cc)

include(io-real/install.cmake)
include(tools/package/package.cmake)

if(MORTAR_FUZZ)
  include(tests/fuzz/fuzz.cmake OPTIONAL)
else()
  enable_testing()
  include(tests/tests.cmake)
endif()
