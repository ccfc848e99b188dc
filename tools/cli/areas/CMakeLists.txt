# The commands for trash, quotas, clones and snapshots. Like those on files, they use the library.
target_sources(shoal_files PRIVATE
  area_command.cc area_list.cc changes.cc clone.cc local_path.cc location.cc quota.cc snapshot.cc trash.cc trash_rows.cc
  typed.cc undelete.cc)
