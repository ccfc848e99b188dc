# libshoal: the engine (for the mount and the tools) and the public C++ API.
add_library(shoal_client STATIC
  base/attr.cc base/slow_waits.cc base/xattrs.cc
  journal/arena.cc journal/journal.cc
  session/cluster_clock.cc session/hand_in.cc session/keep_alive_sender.cc session/key_user.cc session/lock_users.cc
  session/meta_link.cc session/open_parts.cc session/link_watch.cc session/reply_timeout.cc session/release_sender.cc session/request_sender.cc
  session/servers.cc session/session.cc session/session_journal.cc session/snapshot_numbers.cc session/unsynced.cc
  state/chunk_locations.cc state/chunk_writer.cc state/core.cc state/file_lease.cc state/gather.cc state/leases.cc
  state/locator.cc state/quota_credit.cc state/uncommitted.cc state/unstable_writes.cc state/write_log.cc
  state/ending_leases.cc state/process_activity.cc
  write/closed_files.cc write/writer.cc write/writer_append.cc write/writer_commit.cc write/writer_failures.cc
  write/writer_send.cc
  read/read_ahead.cc read/reader.cc read/reader_coded.cc
  disk_cache/block_index.cc disk_cache/block_store.cc disk_cache/block_store_open.cc disk_cache/checksum_tables.cc
  disk_cache/directory.cc disk_cache/disk_cache.cc disk_cache/disk_threads.cc disk_cache/requests.cc
  disk_cache/segment_file.cc
  sync/fsync.cc sync/loss_check.cc sync/mapped_stores.cc sync/own_sync.cc sync/recall_sync.cc sync/sync_all.cc
  cache/metadata_prefetcher.cc cache/early.cc cache/early_calls.cc cache/early_files.cc cache/early_xattrs.cc cache/lease_keeper.cc cache/lock_table.cc
  cache/lease_turns.cc
  cache/locks.cc cache/name_changes.cc cache/open_files.cc cache/pending_invalidations.cc
  cache/known_listing.cc cache/listings.cc cache/file_prefetcher.cc cache/spare_chunks.cc
  ops/attr_ops.cc ops/cluster.cc ops/copy_range.cc ops/files.cc ops/names.cc ops/ranges.cc ops/session_events.cc
  ops/areas.cc ops/checksums.cc ops/snapshot_lists.cc ops/write_admission.cc ops/write_pause.cc
  ops/access_times.cc ops/disk_cache_ops.cc ops/hand_over.cc ops/succession.cc
  engine.cc)
target_link_libraries(shoal_client PUBLIC shoal_common)
shoal_precompile(shoal_client <client/ops/engine_impl.h> <common/base/log.h>)
set_target_properties(shoal_client PROPERTIES POSITION_INDEPENDENT_CODE ON)

# The public API, in C++ and C: shoal_api for programs in this tree, the shared libshoal for those that install it.
add_library(shoal_api STATIC
  api/acl.cc api/c.cc api/c_areas.cc api/c_beyond.cc api/c_feeds.cc api/file.cc api/file_ranges.cc
  api/file_system.cc api/names.cc api/places.cc api/shared.cc api/waiting.cc
  trees/attributes.cc trees/clone_tree.cc trees/copied.cc trees/copier.cc trees/copier_work.cc trees/copy_mark.cc trees/copy_call.cc
  trees/data_copy.cc trees/directories.cc trees/library_copy.cc trees/move_tree.cc trees/remote_tree.cc
  trees/remove_tree.cc trees/same_file.cc trees/tree.cc trees/tree_work.cc
  changes/apply_plan.cc changes/attribute_applier.cc changes/inode_diff.cc changes/replace.cc changes/tree_diff.cc
  restore/change_feed.cc restore/held_files.cc restore/revert_own_file.cc
  restore/areas.cc restore/live_path.cc restore/revert.cc restore/revert_blame.cc restore/revert_links.cc
  restore/revert_moves.cc restore/revert_originals.cc restore/revert_plan.cc restore/revert_source.cc
  restore/snapshots.cc restore/temporary_files.cc restore/trash.cc restore/undelete.cc restore/undelete_plan.cc
  mirror/mirror.cc mirror/mirror_apply.cc mirror/mirror_clones.cc mirror/mirror_damage.cc mirror/mirror_data.cc
  mirror/mirror_history.cc mirror/mirror_links.cc mirror/mirror_obstacles.cc mirror/mirror_plan.cc mirror/mirror_side.cc
  mirror/mirror_start.cc)
target_include_directories(shoal_api PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}/include)
target_link_libraries(shoal_api PUBLIC shoal_client)
set_target_properties(shoal_api PROPERTIES POSITION_INDEPENDENT_CODE ON)

# Only what libshoal.map names is seen from outside: protobuf messages and the rest stay its own.
file(CONFIGURE OUTPUT empty.cc CONTENT "")
add_library(libshoal SHARED ${CMAKE_CURRENT_BINARY_DIR}/empty.cc)
target_include_directories(libshoal INTERFACE
  $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:include>)
target_link_libraries(libshoal PRIVATE -Wl,--whole-archive $<TARGET_FILE:shoal_api> -Wl,--no-whole-archive shoal_client)
add_dependencies(libshoal shoal_api)
target_link_libraries(libshoal PRIVATE $<TARGET_NAME_IF_EXISTS:shoal_version>)  # the release that it tells servers
target_link_options(libshoal PRIVATE -Wl,-z,defs -Wl,--version-script=${CMAKE_CURRENT_SOURCE_DIR}/libshoal.map)
set_target_properties(libshoal PROPERTIES OUTPUT_NAME shoal EXPORT_NAME shoal VERSION ${PROJECT_VERSION} SOVERSION 0
  LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/libshoal.map)
target_compile_features(libshoal INTERFACE cxx_std_23)
add_library(shoal::shoal ALIAS libshoal)

include(GNUInstallDirs)
install(TARGETS libshoal EXPORT shoal LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT client NAMELINK_COMPONENT dev)
if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()

add_executable(shoal-hello examples/hello.cc)
target_link_libraries(shoal-hello PRIVATE shoal::shoal)

add_subdirectory(java)

include(CMakePackageConfigHelpers)
install(DIRECTORY include/shoal DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT dev)
install(DIRECTORY examples DESTINATION ${CMAKE_INSTALL_DATADIR}/doc/libshoal-dev COMPONENT dev)
# Where Debian has the sources of Go packages.
install(DIRECTORY go/ DESTINATION ${CMAKE_INSTALL_DATADIR}/gocode/src/shoal COMPONENT dev
  FILES_MATCHING PATTERN *.go PATTERN go.mod PATTERN *_test.go EXCLUDE)
install(EXPORT shoal NAMESPACE shoal:: FILE shoal-config.cmake DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/shoal COMPONENT dev)
# A program that asks for 0.1 works with every later library of the same SOVERSION.
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/shoal-config-version.cmake COMPATIBILITY SameMajorVersion)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/shoal-config-version.cmake DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/shoal COMPONENT dev)

# For compilers that don't ask CMake. It finds the library beside itself, wherever that is installed.
file(RELATIVE_PATH SHOAL_PREFIX /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
string(REGEX REPLACE "/$" "" SHOAL_PREFIX "${SHOAL_PREFIX}")
configure_file(shoal.pc.in shoal.pc @ONLY)
# pkg-config takes a file of this name first, so with PKG_CONFIG_PATH=build/client programs are built beside the sources.
file(RELATIVE_PATH here ${CMAKE_CURRENT_BINARY_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
file(CONFIGURE OUTPUT shoal-uninstalled.pc @ONLY CONTENT [[
Name: shoal
Description: Client of the Shoal distributed file system, as it was built here
Version: @PROJECT_VERSION@
Cflags: -I${pcfiledir}/@here@/include
Libs: -L${pcfiledir} -lshoal -Wl,-rpath,${pcfiledir}
]])
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/shoal.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig COMPONENT dev)
