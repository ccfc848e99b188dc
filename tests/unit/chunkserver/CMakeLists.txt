# The chunkserver, in process, on a file system in memory.
add_library(shoal_chunkserver_test STATIC cluster.cc power_cut.cc)
target_link_libraries(shoal_chunkserver_test PUBLIC shoal_chunkserver shoal_test_support GTest::gtest)
shoal_compile_quickly(shoal_chunkserver_test)

shoal_test(chunkserver_layout SOURCES layout_test.cc LIBS shoal_chunkserver)
shoal_test(chunkserver_write_order SOURCES write_order_test.cc LIBS shoal_chunkserver)
shoal_test(chunkserver_replica_file SOURCES replica_file_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_direct_io SOURCES direct_io_test.cc recent_misses_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_disk_queue SOURCES disk_queue_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_disk_scheduler SOURCES disk_scheduler_test.cc LIBS shoal_chunkserver)
shoal_test(chunkserver_disks SOURCES disks_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_history SOURCES history_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_index SOURCES index_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_server SOURCES server_test.cc read_backlog_test.cc space_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_scrub SOURCES scrub_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_chain SOURCES chain_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_recovery SOURCES recovery_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_heal SOURCES heal_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_packs SOURCES packs_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_batch SOURCES batch_test.cc LIBS shoal_chunkserver_test)
shoal_test(chunkserver_parts SOURCES build_test.cc parts_test.cc wrong_sources_test.cc coded.cc
  LIBS shoal_chunkserver_test)
if(NOT SHOAL_LONG)  # these cases test the test, by leaving syncs out, so only a release runs them
  set(with_all_syncs ENVIRONMENT GTEST_FILTER=-*.IsNeeded/*)
endif()
shoal_test(chunkserver_power_cut SOURCES power_cut_test.cc power_cut_check.cc
  power_cut_workload.cc LIBS shoal_chunkserver_test TIMEOUT 900 ${with_all_syncs})
