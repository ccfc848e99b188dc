shoal_test(metaserver_standby_test SOURCES protocol_test.cc simulation.cc LIBS shoal_standby)
shoal_test(metaserver_standby_log_test SOURCES log_file_test.cc LIBS shoal_standby_log)
shoal_test(metaserver_standby_etcd_test SOURCES etcd_test.cc ${CMAKE_SOURCE_DIR}/tests/cluster/process.cc LIBS shoal_standby_etcd
  DEFINITIONS SHOAL_ETCD="${CMAKE_BINARY_DIR}/bin/shoal-etcd")
add_dependencies(metaserver_standby_etcd_test shoal-etcd)
