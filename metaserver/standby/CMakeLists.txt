# Standby metaservers, which follow the primary's log and take over when it fails. The library shoal_standby has only
# the election and the protocol's logic, and uses neither sockets nor disks.
add_library(shoal_standby STATIC election.cc protocol.cc)
add_library(shoal_standby_log STATIC log_file.cc)
target_link_libraries(shoal_standby_log PUBLIC shoal_common)
add_library(shoal_standby_etcd STATIC etcd_client.cc etcd_cluster.cc etcd_directory.cc force.cc wire.cc)
target_link_libraries(shoal_standby_etcd PUBLIC shoal_standby shoal_common PRIVATE shoal_daemon shoal_report)
shoal_unity(shoal_standby_etcd)

target_sources(shoal_metaserver PRIVATE
  etcd_keeper.cc etcd_relay.cc member_disk.cc member_file.cc membership.cc peers.cc state_copy.cc changes.cc
  node.cc node_damage.cc node_members.cc node_term.cc)
target_link_libraries(shoal_metaserver PRIVATE shoal_standby_etcd shoal_standby_log)
set_source_files_properties(changes.cc TARGET_DIRECTORY shoal_metaserver PROPERTIES
  COMPILE_OPTIONS -fno-rtti SKIP_PRECOMPILE_HEADERS ON)
