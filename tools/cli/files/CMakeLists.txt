# The `shoal` commands that work on files without a mount, such as cp and ls. The helpers that all commands share
# (../command.h, ../cluster.h) are not in this library: the `shoal` program defines them.
add_library(shoal_files STATIC
  cache.cc cat.cc cp.cc cp_report.cc cp_sources.cc du.cc file_command.cc find.cc find_tests.cc interrupt.cc local_tree.cc
  ls.cc mkdir.cc mv.cc place.cc rm.cc stream.cc tail.cc walk_tree.cc wildcards.cc)
target_link_libraries(shoal_files PRIVATE shoal_api shoal_report shoal_daemon nlohmann_json::nlohmann_json)
