shoal_test(metaserver_policy_test SOURCES backlog_test.cc policy_test.cc LIBS shoal_metaserver leveldb)
