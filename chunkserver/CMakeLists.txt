# Replicas of chunks on local disks, and the replication chain.
add_library(shoal_chunkserver STATIC
  advertised.cc control.cc copy.cc direct_io.cc disk.cc doubt.cc drop_replica.cc freeze_replica.cc identity.cc layout.cc leaving.cc mend.cc name_sync.cc node.cc open_disks.cc pass_control.cc
  read_chunk.cc read_table.cc replica_file.cc replicate.cc run_mark.cc scrub.cc scrub_replica.cc scrubber.cc server.cc service.cc set_version.cc store.cc
  store_files.cc sync_chunk.cc table_editor.cc traffic.cc verify_chunk.cc work_queue.cc write_chunk.cc write_intent.cc write_order.cc write_source.cc
  examine.cc history.cc history_file.cc history_marks.cc marks.cc marks_compare.cc store_suspects.cc suspects.cc
  pack.cc packed_file.cc packs.cc slot.cc)
target_sources(shoal_chunkserver PRIVATE disk_space.cc)
target_link_libraries(shoal_chunkserver PUBLIC shoal_common)
shoal_precompile(shoal_chunkserver <chunkserver/service.h> <chunkserver/store.h> <common/log.h>)
