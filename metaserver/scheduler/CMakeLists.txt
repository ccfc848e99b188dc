# The scheduler is pure and a library of its own: its simulation needs no metaserver.
add_library(shoal_scheduler STATIC estimate.cc pace.cc repair_queue.cc scheduler.cc scheduler_explain.cc
  scheduler_running.cc)
target_link_libraries(shoal_scheduler PUBLIC shoal_common)
target_link_libraries(shoal_metaserver PUBLIC shoal_scheduler)
