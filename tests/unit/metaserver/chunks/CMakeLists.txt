# A test library that runs a metaserver with fake, scripted chunkservers inside the test's process.
add_library(shoal_fake_cluster STATIC fake_cluster.cc)
target_link_libraries(shoal_fake_cluster PUBLIC shoal_metaserver shoal_test_support GTest::gtest)
shoal_compile_quickly(shoal_fake_cluster)

shoal_test(metaserver_chunks_placement_test SOURCES placement_test.cc kept_chains_test.cc redundancy_test.cc
  expiry_test.cc part_placement_test.cc retention_test.cc judge_test.cc room_test.cc sync_rule_test.cc
  LIBS shoal_metaserver)
shoal_test(metaserver_chunks_registry_test SOURCES impairment_test.cc large_cluster_test.cc registry_test.cc
  LIBS shoal_metaserver)
shoal_test(metaserver_chunks_service_test
  SOURCES service_test.cc lagging_test.cc recovery_test.cc restored_test.cc torn_test.cc
  LIBS shoal_fake_cluster shoal_metaserver leveldb)
shoal_test(metaserver_chunks_inventory_test SOURCES drops_test.cc inventory_test.cc
  LIBS shoal_fake_cluster shoal_metaserver)
shoal_test(metaserver_chunks_reach_test SOURCES reach_test.cc machines_test.cc LIBS shoal_fake_cluster shoal_metaserver)
shoal_test(metaserver_chunks_copies_test SOURCES copies_test.cc servers_test.cc LIBS shoal_fake_cluster shoal_metaserver)
shoal_test(metaserver_chunks_effects_test SOURCES effects_test.cc LIBS shoal_fake_cluster shoal_metaserver shoal_files_env leveldb)
