# File locks, and what operators ask about their holders; a part of the metaserver's library.
target_sources(shoal_metaserver PRIVATE client_ops.cc lock_ops.cc lock_set.cc lock_table.cc)
