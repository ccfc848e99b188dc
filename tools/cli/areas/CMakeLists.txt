# The commands for trash, quotas, clones, snapshots and change feeds. Like those on files, they use the library.
target_sources(shoal_files PRIVATE
  area_command.cc area_list.cc changes.cc clone.cc feed.cc feed_lines.cc local_path.cc location.cc owners.cc quota.cc
  schedule.cc snapshot.cc trash.cc trash_rows.cc typed.cc undelete.cc)
