# The simulated disk against a real file system. The loss of power needs root, FUSE and loop devices, and is skipped without.
add_executable(disk_model_tests
  tests/disk_model/allowed.cc tests/disk_model/disk_model_test.cc tests/disk_model/recorded_device.cc
  tests/disk_model/steps.cc)
target_link_libraries(disk_model_tests PRIVATE mortar_io_sim mortar_io_real fmt::fmt GTest::gtest GTest::gtest_main)
mortar_test_program(disk_model_tests)
gtest_discover_tests(disk_model_tests DISCOVERY_MODE PRE_TEST DISCOVERY_TIMEOUT 120 PROPERTIES TIMEOUT 300)
