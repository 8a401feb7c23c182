# Helpers that define the project's libraries.

# Unity build. Most of a file's compile time goes into headers and templates that its neighbours use too, so SIZE files are
# compiled as one. Larger batches make a clean build faster and a rebuild after an edit slower.
function(mortar_compile_in_batches target size)
  if(MORTAR_UNITY)
    set_target_properties(${target} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE ${size})
    # To gcc an included source looks like a header with private types.
    target_compile_options(${target} PRIVATE $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>)
  endif()
endfunction()

# mortar_precompile_headers([GTEST | LIGHT] TARGET...): the standard headers, and GoogleTest's, are parsed once, and gcc collects its garbage
# less often. Builds with clang or without batches do neither, so they still notice a missing include.
# gcc silently takes the optimization level from the precompiled header, so each level needs its own.
function(mortar_precompile_headers)
  cmake_parse_arguments(PARSE_ARGV 0 arg "GTEST;LIGHT" "" "")
  if(NOT MORTAR_UNITY OR NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    return()
  endif()
  set(headers mortar_headers)
  if(arg_GTEST)
    set(headers mortar_test_headers)
  elseif(arg_LIGHT)
    set(headers mortar_light_headers)
  endif()
  if(NOT TARGET ${headers})
    file(CONFIGURE OUTPUT headers.cc CONTENT "")
    add_library(${headers} OBJECT ${CMAKE_CURRENT_BINARY_DIR}/headers.cc)
    target_link_libraries(${headers} PRIVATE mortar_flags)
    target_precompile_headers(${headers} PRIVATE <algorithm> <array> <charconv> <cstring> <deque> <functional> <limits> <map>
      <memory> <optional> <set> <span> <string> <string_view> <unordered_map> <utility> <variant> <vector>)
    if(arg_GTEST)
      target_link_libraries(${headers} PRIVATE GTest::gtest)
      target_compile_options(${headers} PRIVATE -Og)
      target_precompile_headers(${headers} PRIVATE <gtest/gtest.h>)
    elseif(arg_LIGHT)
      target_compile_options(${headers} PRIVATE $<$<CONFIG:Release>:-O1>)
    endif()
  endif()
  foreach(target ${arg_UNPARSED_ARGUMENTS})
    target_precompile_headers(${target} REUSE_FROM ${headers})
    # ccache needs the first option to cache such a file.
    target_compile_options(${target} PRIVATE -fpch-preprocess --param=ggc-min-heapsize=786432)
  endforeach()
endfunction()

# For code that no message passes through: arguments, scripts, status pages. It compiles a quarter faster, and gets precompiled headers.
function(mortar_optimize_lightly)
  mortar_precompile_headers(LIGHT ${ARGN})
  foreach(target ${ARGN})
    target_compile_options(${target} PRIVATE "$<$<CONFIG:Release>:-O1;-g0>"
      # At -O1 gcc takes the value of an empty std::optional for used.
      $<$<CXX_COMPILER_ID:GNU>:-Wno-maybe-uninitialized>)
  endforeach()
endfunction()

# Keeps the given files out of every batch.
function(mortar_compile_alone)
  set_source_files_properties(${ARGN} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endfunction()

# mortar_library(TARGET DIRECTORY [EXCEPT FILE...]): a static library of the sources below DIRECTORY, without main.cc.
function(mortar_library target directory)
  cmake_parse_arguments(PARSE_ARGV 2 arg "" "" EXCEPT)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} ${directory}/*.cc)
  foreach(name main.cc ${arg_EXCEPT})
    list(REMOVE_ITEM sources ${directory}/${name})
  endforeach()
  add_library(${target} STATIC ${sources})
  # An installed library must not pass our flags on to applications.
  target_link_libraries(${target} PUBLIC $<BUILD_INTERFACE:mortar_flags>)
  mortar_compile_in_batches(${target} 20)
endfunction()
