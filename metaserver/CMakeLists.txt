# The metaserver: everything but main().
add_library(shoal_metaserver STATIC
  db/advice.cc db/chunk_pass.cc db/cursor.cc db/db_reader.cc
  db/commit.cc db/compaction_gate.cc db/damage_watch.cc db/database.cc db/db_writer.cc db/disk_window.cc
  db/gaps.cc db/keys.cc db/leveldb_format.cc db/log_check.cc db/log_reader.cc db/manifest.cc db/meta_env.cc
  db/metadata_format.cc db/metadata_scrubber.cc db/put_record.cc db/quiet_thread.cc
  db/replace_state.cc db/scans.cc db/sparse_ranges.cc db/state_db.cc db/store.cc db/table_reader.cc db/walk_thread.cc
  txn/applier.cc txn/background.cc txn/busy_table.cc txn/driver.cc txn/expiry_clock.cc txn/features.cc
  txn/fields.cc txn/ids.cc
  txn/area_table.cc txn/policy_table.cc txn/session_table.cc txn/turns.cc txn/view.cc
  events/author.cc events/history.cc events/journal.cc events/journal_file.cc events/kinds.cc events/mirror.cc events/paths.cc
  events/top.cc
  namespace/attr.cc namespace/dentry.cc namespace/file_flags.cc namespace/parents.cc namespace/xattrs.cc
  namespace/path.cc namespace/permission.cc namespace/reaper.cc namespace/unlinked.cc
  namespace/ancestors.cc namespace/quota_limits.cc namespace/trash.cc namespace/usage.cc namespace/versions.cc
  namespace/key_root.cc namespace/viewers.cc namespace/editors.cc namespace/gates.cc namespace/storage.cc
  namespace/owners.cc namespace/buckets.cc namespace/live_rights.cc namespace/works.cc
  sessions/admission.cc sessions/client_keys.cc sessions/client_ops.cc sessions/hand_in.cc sessions/key_rights.cc
  sessions/key_loans.cc sessions/known_files.cc sessions/leases_paths.cc sessions/small_changes.cc
  sessions/lease_ops.cc sessions/lease_table.cc sessions/leases.cc sessions/lock_ops.cc sessions/lock_set.cc
  sessions/lock_table.cc sessions/mode.cc sessions/session_ops.cc sessions/sessions.cc sessions/succession.cc
  sessions/client_calls.cc sessions/confinement.cc sessions/foreign_claims.cc sessions/write_pause.cc
  sessions/lease_queue.cc sessions/leases_ranges.cc sessions/leases_running.cc sessions/pause_scope.cc
  sessions/absent_clients.cc sessions/range_table.cc
  ops/acl.cc ops/create.cc ops/getattr.cc ops/link.cc ops/lookup.cc ops/mkdir.cc ops/mknod.cc ops/parts.cc
  ops/readdir.cc ops/register.cc ops/remove_tree.cc ops/rename.cc ops/rmdir.cc ops/setattr.cc ops/symlink.cc
  ops/unlink.cc ops/xattr.cc
  areas/area_ops.cc areas/changes.cc areas/credit.cc areas/first_count.cc areas/service.cc areas/snapshot_maker.cc
  areas/snapshot_ops.cc areas/snapshot_reaper.cc areas/snapshot_schedule.cc areas/trash_expiry.cc areas/trash_ops.cc
  areas/trash_shares.cc
  areas/undelete.cc areas/restore_directory.cc areas/feed_settings.cc areas/owner_ops.cc areas/retention.cc
  feed/expiry.cc feed/page.cc feed/past_names.cc feed/reader.cc feed/recorder.cc feed/service.cc feed/writers.cc
  placement/judge.cc placement/part_placement.cc placement/placement.cc placement/placer.cc
  registry/choices.cc registry/chunkservers.cc registry/copy_targets.cc registry/damage.cc registry/disk_reports.cc
  registry/health.cc registry/impairment.cc registry/reach.cc registry/registry.cc registry/room.cc
  registry/disk_sums.cc registry/room_totals.cc registry/server_picker.cc registry/server_watch.cc
  registry/order_batches.cc
  chunks/chunk_settings.cc chunks/kept.cc chunks/load_watch.cc
  chunks/records.cc chunks/retired.cc chunks/turn.cc chunks/unsynced_end.cc chunks/writers.cc
  recovery/bad_replicas.cc recovery/builder.cc recovery/converter.cc recovery/converter_freeze.cc recovery/recovery.cc
  recovery/recovery_commit.cc recovery/recovery_freeze.cc recovery/recovery_retired.cc recovery/recovery_source.cc
  recovery/recovery_verdict.cc recovery/replica_copy.cc
  transfers/part_repair.cc transfers/part_repair_rebuild.cc transfers/part_repair_recheck.cc transfers/recall.cc
  transfers/repair.cc transfers/set_copies.cc transfers/set_copies_fit.cc transfers/set_copies_mark.cc
  transfers/repair_feed.cc transfers/surplus.cc
  control/adoption.cc control/drops.cc control/expected_replicas.cc control/inventory.cc
  control/inventory_judge.cc control/mixed_files.cc control/probe_watch.cc control/reconcile.cc
  control/server_admin.cc control/server_marks.cc control/server_ops.cc control/unknown.cc
  writes/allocate.cc writes/clone.cc writes/copy_on_write.cc writes/data_ops.cc writes/fallocate.cc writes/fsync.cc
  writes/kept_chains.cc writes/make_room.cc writes/sync_failure.cc writes/tree_chunks.cc writes/tree_sync.cc
  writes/truncate.cc writes/unsynced.cc writes/overwriters.cc
  backup/backup_ops.cc backup/backups.cc backup/find.cc backup/format.cc backup/lacking.cc backup/repair.cc
  backup/restore.cc backup/table_backup.cc backup/table_merge.cc backup/write.cc
  backup/backup_upload.cc backup/cluster_backups.cc backup/pinned_tables.cc
  check/by_server.cc check/check.cc check/check_ops.cc check/chunks.cc check/copies.cc check/directories.cc
  check/extents.cc check/inodes.cc check/links.cc check/orders.cc check/records.cc check/run.cc check/sessions.cc
  check/totals.cc check/unlinked.cc check/xattrs.cc
  check/areas.cc check/past_records.cc check/policies.cc check/quotas.cc check/references.cc check/removed_names.cc
  check/snapshot_trees.cc
  survey/chunk_check.cc survey/events_ops.cc survey/file_walk.cc survey/fsck.cc
  survey/health.cc survey/health_codes.cc survey/census.cc survey/troubled_names.cc survey/placement_check.cc survey/scrub_ops.cc
  survey/health_notes.cc survey/status_ops.cc survey/stop_check.cc survey/top_ops.cc survey/walk_runs.cc survey/why_ops.cc
  survey/stalling_clients.cc
  survey/chunk_check_parts.cc survey/heal_watch.cc survey/policy_watch.cc
  survey/area_gauges.cc survey/area_watch.cc survey/chunk_users.cc survey/held_walk.cc survey/past_paths.cc
  survey/policy_check.cc survey/loss_scan.cc survey/absences.cc survey/chunk_count.cc survey/chunk_moment.cc
  survey/server_list.cc survey/crash_watch.cc survey/owner_watch.cc
  server/chunk_service.cc server/component_list.cc server/core.cc server/founding.cc server/front.cc server/guard.cc
  server/guard_watch.cc server/inquiry.cc server/mark.cc server/parts.cc server/roles.cc server/server.cc server/twin.cc
  server/reserve.cc)
# Not leveldb::leveldb: that target asks for the development files of snappy, too.
target_link_libraries(shoal_metaserver PUBLIC shoal_common PRIVATE shoal_daemon shoal_report leveldb)
shoal_precompile(shoal_metaserver <metaserver/txn/driver.h> <common/base/log.h> <map> <set>)
# LevelDB is built without RTTI: a class derived from one of its own must be, too.
set_source_files_properties(db/compaction_gate.cc db/damage_watch.cc db/meta_env.cc PROPERTIES
  COMPILE_OPTIONS -fno-rtti SKIP_PRECOMPILE_HEADERS ON)
add_subdirectory(balance)
target_sources(shoal_planner PRIVATE placement/copysets.cc)
add_subdirectory(policy)
add_subdirectory(scheduler)
add_subdirectory(standby)
add_subdirectory(web)
