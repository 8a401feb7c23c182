# What FetchContent or add_subdirectory gets: the client library alone, as mortarmq::mortarmq. It defines no tests, programs or
# install rules, and changes no setting of the including project.
find_package(fmt CONFIG REQUIRED)
find_package(spdlog CONFIG REQUIRED)
find_package(Boost 1.74 CONFIG REQUIRED COMPONENTS context)
find_package(Threads REQUIRED)
find_package(OpenSSL 3 REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(MORTAR_ISAL REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(MORTAR_SODIUM REQUIRED IMPORTED_TARGET libsodium)

add_library(mortarmq_client STATIC)
add_library(mortarmq::mortarmq ALIAS mortarmq_client)
foreach(directory core/base core/env core/fiber core/wire core/client io-real)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${directory}/*.cc)
  list(FILTER sources EXCLUDE REGEX "/io-real/store/[^/]+$")
  # The client uses no JSON, so applications do not need that library.
  foreach(source ${sources})
    file(STRINGS ${source} uses_json REGEX "^#include \"core/base/json[.]h\"")
    if(uses_json)
      list(REMOVE_ITEM sources ${source})
    endif()
  endforeach()
  target_sources(mortarmq_client PRIVATE ${sources})
  # Private names are unique only within a directory.
  string(MAKE_C_IDENTIFIER ${directory} group)
  set_source_files_properties(${sources} PROPERTIES UNITY_GROUP ${group})
endforeach()
set_source_files_properties(core/base/assert.cc core/base/hash.cc core/env/fiber.cc io-real/name_server.cc
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
set_target_properties(mortarmq_client PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP POSITION_INDEPENDENT_CODE ON
  CXX_STANDARD 23 CXX_STANDARD_REQUIRED ON)

configure_file(io-real/client.h include/mortarmq/client.h COPYONLY)
target_include_directories(mortarmq_client INTERFACE ${PROJECT_BINARY_DIR}/include PRIVATE ${PROJECT_SOURCE_DIR})
target_compile_features(mortarmq_client INTERFACE cxx_std_17)
# The including project chooses the optimization and the sanitizers, so the stacks have the size for the most demanding build.
target_compile_definitions(mortarmq_client PRIVATE MORTAR_FIBER_STACK_BYTES=512*1024 MORTAR_VERSION="${PROJECT_VERSION}")
# The including project's warning flags are not meant for this code.
target_compile_options(mortarmq_client PRIVATE -w -fstack-clash-protection)
target_link_libraries(mortarmq_client PRIVATE fmt::fmt spdlog::spdlog Boost::context Threads::Threads OpenSSL::SSL
  PkgConfig::MORTAR_ISAL PkgConfig::MORTAR_SODIUM)
