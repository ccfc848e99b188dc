# The scheduler, which decides when chunks may be copied, does no I/O. It is a separate library, so that tests can
# simulate it without linking the metaserver.
add_library(shoal_scheduler STATIC estimate.cc pace.cc repair_queue.cc scheduler.cc scheduler_explain.cc
  scheduler_running.cc)
target_link_libraries(shoal_scheduler PUBLIC shoal_common)
target_link_libraries(shoal_metaserver PUBLIC shoal_scheduler)
