shoal_test(metaserver_balance_planner_test SOURCES move_queue_test.cc
  pace_test.cc paged_planner_test.cc planner_test.cc planner_policy_test.cc scheduler_test.cc
  repair_queue_test.cc LIBS shoal_planner shoal_scheduler)
shoal_test(metaserver_balance_balancer_test SOURCES balancer_test.cc LIBS shoal_fake_cluster shoal_metaserver)
shoal_add_test(metaserver_balance_balancer_test_caps ENVIRONMENT SHOAL_TEST_CAPS=2
  COMMAND ${CMAKE_BINARY_DIR}/bin/tests/metaserver_balance_balancer_test --gtest_filter=*DryRunOfADrain*:*FillsNewServers*)
