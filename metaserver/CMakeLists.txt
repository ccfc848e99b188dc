# The metaserver: everything but main().
add_library(shoal_metaserver STATIC
  acl.cc admission.cc attr.cc batch.cc chunk_service.cc client_keys.cc commit.cc compaction_gate.cc core.cc database.cc db_writer.cc dentry.cc disk_window.cc driver.cc file_flags.cc front.cc gaps.cc hand_in.cc ids.cc keys.cc leveldb_format.cc
  log_check.cc log_reader.cc manifest.cc meta_env.cc mode.cc parents.cc path.cc permission.cc reader_pool.cc reaper.cc roles.cc server.cc
  damage_watch.cc
  sessions.cc store.cc table_reader.cc turns.cc unlinked.cc view.cc
  ops/acl.cc ops/create.cc ops/getattr.cc ops/link.cc ops/lookup.cc ops/mkdir.cc ops/mknod.cc ops/parts.cc ops/readdir.cc ops/remove_tree.cc
  ops/register.cc ops/rename.cc ops/rmdir.cc ops/setattr.cc ops/symlink.cc ops/unlink.cc ops/xattr.cc
  events/events_ops.cc events/history.cc events/journal.cc events/health.cc events/journal_file.cc events/kinds.cc events/paths.cc events/top.cc
  events/mirror.cc origin/founding.cc origin/guard.cc origin/guard_watch.cc origin/inquiry.cc origin/mark.cc
  admin/backup_ops.cc admin/backups.cc admin/check_ops.cc admin/metadata_scrubber.cc admin/quiet_thread.cc
  backup/find.cc backup/format.cc backup/lacking.cc backup/repair.cc backup/replace_state.cc backup/restore.cc backup/state_db.cc
  backup/write.cc
  check/by_server.cc check/check.cc check/chunks.cc check/copies.cc check/directories.cc check/extents.cc check/inodes.cc check/links.cc
  check/orders.cc check/records.cc check/run.cc check/sessions.cc check/totals.cc check/unlinked.cc check/xattrs.cc)
# Not leveldb::leveldb: that target asks for the development files of snappy, too.
target_link_libraries(shoal_metaserver PUBLIC shoal_common PRIVATE shoal_daemon shoal_report leveldb)
shoal_precompile(shoal_metaserver <metaserver/driver.h> <common/log.h> <map> <set>)
# LevelDB is built without RTTI: a class derived from one of its own must be, too.
set_source_files_properties(compaction_gate.cc damage_watch.cc meta_env.cc PROPERTIES COMPILE_OPTIONS -fno-rtti SKIP_PRECOMPILE_HEADERS ON)
foreach(folder balance chunks leases locks standby survey web)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
