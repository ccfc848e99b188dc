# The programs.
add_executable(shoal
  cli/main.cc cli/command.cc cli/cluster.cc cli/cluster_command.cc cli/complete.cc cli/flush_mounts.cc cli/path.cc cli/progress.cc cli/times.cc
  cli/borrow_key.cc
  cli/df.cc cli/events.cc cli/fsck.cc cli/health.cc cli/leases.cc cli/mode.cc cli/mount.cc cli/scrub.cc cli/servers.cc cli/stat.cc cli/status.cc cli/sync.cc cli/top.cc cli/umount.cc cli/version.cc cli/walk.cc cli/web.cc cli/why.cc
  cli/dev/add_chunkserver.cc cli/dev/layout.cc cli/dev/process.cc cli/dev/report.cc cli/dev/start.cc cli/dev/status.cc
  cli/dev/gateway.cc cli/dev/stop.cc cli/dev/wipe.cc cli/dev/writable.cc
  cli/key/change.cc cli/key/client.cc cli/key/create.cc cli/key/file.cc cli/key/install.cc cli/key/list.cc cli/key/rights.cc
  cli/balance/drain.cc cli/balance/rebalance.cc cli/balance/watch.cc
  cli/bench/bench.cc cli/bench/job.cc cli/bench/probe.cc cli/bench/recall.cc cli/bench/rows.cc cli/bench/scratch.cc
  cli/meta/backup.cc cli/meta/check.cc cli/meta/connection.cc cli/meta/owner.cc cli/meta/repair.cc cli/meta/restore.cc cli/meta/unknown.cc
  cli/meta/directory.cc cli/meta/members.cc cli/meta/standby.cc cli/meta/standby_force.cc
  cli/meta/backup_search.cc cli/meta/salvage.cc cli/meta/standby_readdress.cc cli/monitor.cc
  cli/setup/directories.cc cli/setup/late_key.cc cli/setup/leave.cc cli/setup/mount.cc cli/setup/notify.cc cli/setup/plan.cc
  cli/setup/server.cc cli/setup/settings_file.cc cli/setup/setup.cc cli/setup/ssd.cc
  cli/clients/evict.cc cli/clients/list.cc cli/clients/locks.cc
  cli/policy/apply.cc cli/policy/pause.cc cli/policy/policy_command.cc cli/policy/set.cc cli/policy/show.cc cli/policy/wait.cc
  cli/replicas/run.cc cli/replicas/set.cc cli/replicas/show.cc cli/placement/check.cc
  cli/server/maintenance.cc cli/server/class.cc cli/server/rack.cc cli/server/remove.cc cli/server/safe_to_stop.cc)
add_subdirectory(cli/files)
add_subdirectory(cli/areas)
target_sources(shoal_files PRIVATE cli/mirror.cc)
add_library(shoal_verdict STATIC cli/bench/counters.cc cli/bench/verdict.cc)
target_link_libraries(shoal_verdict PUBLIC shoal_common)
target_link_libraries(shoal PRIVATE shoal_files shoal_api shoal_verdict shoal_web shoal_report shoal_metaserver leveldb shoal_fuse shoal_client shoal_daemon shoal_common nlohmann_json::nlohmann_json)

shoal_precompile(shoal_files <tools/cli/cluster.h> <common/report/values.h> <fmt/format.h> <nlohmann/json.hpp>)
target_precompile_headers(shoal REUSE_FROM shoal_files)
shoal_quiet_precompiled(shoal)

add_executable(shoal-metaserver ${CMAKE_SOURCE_DIR}/metaserver/main.cc)
target_link_libraries(shoal-metaserver PRIVATE shoal_web shoal_metaserver shoal_daemon shoal_common)
# With thousands of clients, glibc's malloc takes a third of the namespace thread.
pkg_check_modules(TCMALLOC IMPORTED_TARGET GLOBAL libtcmalloc_minimal)
if(TCMALLOC_FOUND AND NOT SHOAL_SANITIZER)
  target_link_libraries(shoal-metaserver PRIVATE PkgConfig::TCMALLOC)
endif()

add_executable(shoal-etcd ${CMAKE_SOURCE_DIR}/metaserver/standby/etcd_main.cc)
target_link_libraries(shoal-etcd PRIVATE shoal_standby_etcd shoal_daemon shoal_common)
add_dependencies(shoal-metaserver shoal-etcd)

add_executable(shoal-chunkserver ${CMAKE_SOURCE_DIR}/chunkserver/main.cc)
target_link_libraries(shoal-chunkserver PRIVATE shoal_chunkserver shoal_daemon shoal_common)

foreach(program shoal shoal-metaserver shoal-etcd shoal-chunkserver)
  target_link_libraries(${program} PRIVATE shoal_version)
endforeach()

include(GNUInstallDirs)
install(TARGETS shoal RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT client)
install(TARGETS shoal-metaserver shoal-etcd RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT metaserver)
install(TARGETS shoal-chunkserver RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT chunkserver)
add_subdirectory(packaging)
