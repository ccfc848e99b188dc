shoal_test(metaserver_standby_test SOURCES force_test.cc protocol_test.cc simulated_faults.cc simulation.cc
  LIBS shoal_standby_etcd)
shoal_test(metaserver_standby_log_test SOURCES log_file_test.cc LIBS shoal_standby_log)
shoal_test(metaserver_standby_etcd_test SOURCES etcd_test.cc ${CMAKE_SOURCE_DIR}/tests/cluster/support/process.cc LIBS shoal_standby_etcd)
add_dependencies(metaserver_standby_etcd_test shoal-etcd)
