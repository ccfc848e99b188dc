# The `shoal` commands for trash, quotas, clones, snapshots and change feeds. They are built on the client library, like
# the file commands in ../files, so they are part of the same target.
target_sources(shoal_files PRIVATE
  area_command.cc area_list.cc changes.cc clone.cc feed.cc feed_lines.cc local_path.cc location.cc owners.cc quota.cc
  schedule.cc snapshot.cc trash.cc trash_rows.cc typed.cc undelete.cc held.cc versions.cc)
