shoal_test(client_gather_test SOURCES gather_test.cc range_plan_test.cc stride_test.cc LIBS shoal_client)
shoal_test(client_inode_state_test SOURCES inode_state_test.cc LIBS shoal_client)
shoal_test(client_coded_test SOURCES coded_test.cc LIBS shoal_client)
shoal_test(client_loss_test SOURCES loss_test.cc LIBS shoal_client)
shoal_test(client_leases_test SOURCES ending_leases_test.cc leases_test.cc snapshot_numbers_test.cc LIBS shoal_client)
shoal_test(client_unstable_writes_test SOURCES unstable_writes_test.cc LIBS shoal_client)
shoal_test(client_unsynced_test SOURCES unsynced_test.cc cluster_clock_test.cc session_parts_test.cc slow_waits_test.cc LIBS shoal_client)
shoal_test(client_engine_test SOURCES engine_test.cc outage_test.cc session_test.cc LIBS shoal_client)
shoal_test(client_rounds_test SOURCES rounds_test.cc LIBS shoal_client)
shoal_test(client_lost_lease_test SOURCES lost_lease_test.cc LIBS shoal_client)
shoal_test(client_own_changes_test SOURCES dead_writers_test.cc own_changes_test.cc
  LIBS shoal_client shoal_metaserver shoal_chunkserver TIMEOUT 300)
shoal_test(client_lost_changes_test SOURCES lost_changes_test.cc LIBS shoal_client shoal_metaserver shoal_chunkserver
  TIMEOUT 300)
shoal_test(client_appends_test SOURCES appends_test.cc LIBS shoal_client)
shoal_test(client_cluster_test SOURCES cluster_test.cc wire_version_test.cc
  LIBS shoal_client shoal_metaserver shoal_chunkserver TIMEOUT 240)
shoal_test(client_early_test SOURCES early_test.cc early_commit_test.cc LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_xattrs_test SOURCES xattrs_test.cc LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_far_test SOURCES far_test.cc listed_files_test.cc small_files_test.cc
  LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_locks_test SOURCES lease_turns_test.cc locks_test.cc lost_locks_test.cc running_programs_test.cc
  LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_rights_test SOURCES rights_test.cc root_squash_test.cc LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_succession_test SOURCES journal_test.cc succession_test.cc succession_model_test.cc
  LIBS shoal_client shoal_metaserver shoal_chunkserver TIMEOUT 240)
shoal_test(client_full_test SOURCES full_test.cc LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_torn_test SOURCES range_leases_test.cc torn_test.cc LIBS shoal_client shoal_metaserver shoal_chunkserver)
shoal_test(client_mirror_test SOURCES mirror_test.cc mirror_mistakes_test.cc LIBS shoal_api shoal_metaserver shoal_chunkserver TIMEOUT 240)
shoal_test(client_api_test SOURCES api_calls_test.cc api_test.cc api_trees_test.cc LIBS shoal_api shoal_metaserver shoal_chunkserver)

# libshoal's public and internal classes share a namespace. If two had one name, the linker would silently give both the
# same destructor. Here the compiler sees all their headers at once, and refuses that.
file(GLOB headers CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}
  ${PROJECT_SOURCE_DIR}/client/include/shoal/*.h ${PROJECT_SOURCE_DIR}/client/*.h ${PROJECT_SOURCE_DIR}/client/*/*.h
  ${PROJECT_SOURCE_DIR}/common/*/*.h)
list(FILTER headers EXCLUDE REGEX "^(client/(go|java|python)|common/(daemon|report))/")
list(TRANSFORM headers REPLACE "(.+)" "#include \"\\1\"\n")
string(JOIN "" includes ${headers})
file(CONFIGURE OUTPUT all_headers.cc CONTENT "${includes}")
add_library(client_names_are_unique OBJECT ${CMAKE_CURRENT_BINARY_DIR}/all_headers.cc)
target_link_libraries(client_names_are_unique PRIVATE shoal_api spdlog::spdlog)
shoal_compile_quickly(client_names_are_unique)
