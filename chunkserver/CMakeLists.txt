# Replicas of chunks on local disks, and the replication chain.
add_library(shoal_chunkserver STATIC
  replica/direct_io.cc replica/doubt.cc replica/history_file.cc replica/layout.cc replica/mend.cc
  replica/parity.cc replica/replica_file.cc replica/table_editor.cc replica/write_intent.cc replica/write_order.cc
  disk/disk.cc disk/disk_space.cc disk/examine.cc disk/history.cc disk/history_marks.cc disk/name_sync.cc
  disk/open_disks.cc disk/overwrites.cc disk/revoked_keys.cc
  disk/pack.cc disk/packed_file.cc disk/packs.cc disk/run_mark.cc disk/slot.cc disk/suspects.cc
  disk/disk_meter.cc disk/disk_queue.cc disk/disk_scheduler.cc disk/unwritten.cc
  disk/compression.cc disk/disk_scan.cc disk/index_file.cc disk/replica.cc disk/replica_index.cc disk/storage_pool.cc
  store/backup_store.cc store/leaving.cc store/marks.cc store/marks_compare.cc store/scrub.cc store/store.cc store/store_files.cc
  store/choose_disk.cc store/store_index.cc store/store_suspects.cc store/open_files.cc store/syncer.cc store/trust.cc
  ops/build.cc ops/build_content.cc ops/build_source.cc ops/building.cc ops/copy_reader.cc ops/new_copy.cc
  ops/copy.cc ops/drop_replica.cc ops/freeze_replica.cc ops/node.cc ops/pass_control.cc ops/read_chunk.cc
  ops/read_table.cc ops/replicate.cc ops/scrub_replica.cc ops/service.cc ops/set_version.cc ops/sync_chunk.cc
  ops/traffic.cc ops/verify_chunk.cc ops/write_chunk.cc ops/write_source.cc
  ops/backup.cc ops/compare_page.cc ops/orders.cc ops/origin.cc ops/packed_copy.cc ops/sync_barrier.cc
  server/advertised.cc server/control.cc server/disk_probe.cc server/late_disks.cc
  server/scrubber.cc server/server.cc)
target_link_libraries(shoal_chunkserver PUBLIC shoal_common)
shoal_precompile(shoal_chunkserver <chunkserver/ops/service.h> <chunkserver/store/store.h> <common/base/log.h>)
