# tools/mechanical-mutants writes copies of core's sources with sleeping bugs. Linked before the archive they take the place of its
# own; a test of the same folder is likely to notice when one wakes.
file(GLOB_RECURSE PLANTED_SOURCES CONFIGURE_DEPENDS ${CMAKE_BINARY_DIR}/planted/*.cc)
if(PLANTED_SOURCES)
  add_library(planted OBJECT EXCLUDE_FROM_ALL ${PLANTED_SOURCES})
  target_link_libraries(planted PRIVATE mortar_core)
  target_compile_options(planted PRIVATE -w)
  add_executable(planted_sim EXCLUDE_FROM_ALL $<TARGET_OBJECTS:sim>)
  target_link_libraries(planted_sim PRIVATE planted mortar_sim CLI11::CLI11 ${MORTAR_MIMALLOC})
  set(folders "/unity_tests_(unit|(unit|property)_(deliver|log|produce|replica))_cxx")
  add_executable(planted_tests EXCLUDE_FROM_ALL $<FILTER:$<TARGET_OBJECTS:unit_tests>,INCLUDE,${folders}>)
  target_link_libraries(planted_tests PRIVATE planted mortar_sim rapidcheck rapidcheck_gtest GTest::gtest GTest::gtest_main)
endif()
