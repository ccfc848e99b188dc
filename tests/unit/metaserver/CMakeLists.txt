set(libs shoal_metaserver shoal_common)
shoal_test(metaserver_base_test SOURCES cursor_test.cc keys_test.cc store_test.cc commit_test.cc log_check_test.cc LIBS ${libs} leveldb)
shoal_test(metaserver_ops_test
  SOURCES files_test.cc permission_test.cc ops/flags_test.cc ops/readdir_test.cc ops/remove_tree_test.cc ops/rename_test.cc ops/xattr_test.cc
  LIBS ${libs} leveldb)
shoal_test(metaserver_life_test SOURCES applier_test.cc crowds_test.cc fields_test.cc hand_in_test.cc mode_test.cc sessions_test.cc restart_test.cc retry_test.cc turns_test.cc LIBS ${libs})
shoal_add_test(metaserver_life_test_caps ENVIRONMENT SHOAL_TEST_CAPS=1
  COMMAND ${CMAKE_BINARY_DIR}/bin/tests/metaserver_life_test --gtest_filter=CrowdsTest.ASnapshotAsks*:HandInTest.*)
shoal_test(metaserver_journal_test SOURCES events/history_test.cc events/journal_test.cc events/see_test.cc LIBS ${libs})
shoal_test(metaserver_state_test SOURCES admin/backups_test.cc admin/scrubber_test.cc backup/backup_test.cc backup/repair_test.cc backup/restore_test.cc check/areas_test.cc check/check_test.cc check/file_walk_test.cc contention_test.cc features_test.cc parents_test.cc range_table_test.cc snapshot_retention_test.cc trash_shares_test.cc LIBS ${libs} leveldb)
# LevelDB on a file system in memory. As metaserver/db/meta_env.cc: without RTTI.
add_library(shoal_files_env STATIC files_env.cc)
target_link_libraries(shoal_files_env PUBLIC shoal_common PRIVATE leveldb)
set_source_files_properties(files_env.cc PROPERTIES COMPILE_OPTIONS -fno-rtti)
shoal_test(metaserver_power_cut_test SOURCES power_cut_test.cc power_cut.cc restore_cut_test.cc
  LIBS ${libs} shoal_files_env leveldb TIMEOUT 300)
shoal_test(metaserver_database_test SOURCES database_test.cc backup/table_backup_test.cc LIBS ${libs} shoal_files_env leveldb)
