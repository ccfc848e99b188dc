# The chunks' side of the metaserver: chunkservers, placement, grants, recovery, re-replication.
target_sources(shoal_metaserver PRIVATE make_room.cc roll_call.cc room.cc sync_failure.cc)
target_sources(shoal_metaserver PRIVATE
  server_marks.cc
  bad_replicas.cc choices.cc data_ops.cc drops.cc fallocate.cc health.cc inventory.cc placement.cc reach.cc reconcile.cc
  recovery.cc registry.cc repair.cc replica_copy.cc server_admin.cc server_ops.cc set_copies.cc set_copies_fit.cc
  set_copies_mark.cc state.cc surplus.cc truncate.cc unknown.cc kept_chains.cc)
