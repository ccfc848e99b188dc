target_sources(shoal_metaserver PRIVATE
  backlog.cc change.cc eviction.cc fleet.cc judge.cc policy_ops.cc runner.cc sweeper.cc tally.cc targets.cc)
