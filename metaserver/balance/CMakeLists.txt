# The planner is pure and a library of its own: benchmarks and simulations need no metaserver.
add_library(shoal_planner STATIC levels.cc move_queue.cc paged_planner.cc planner.cc)
target_link_libraries(shoal_planner PUBLIC shoal_common shoal_scheduler)
target_link_libraries(shoal_metaserver PUBLIC shoal_planner)
target_sources(shoal_metaserver PRIVATE balance_ops.cc balancer.cc drains.cc mover.cc snapshot.cc wishes.cc)
