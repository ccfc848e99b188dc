shoal_test(units_test SOURCES units_test.cc LIBS shoal_daemon)
shoal_test(config_test SOURCES config_test.cc LIBS shoal_daemon)
shoal_test(http_test SOURCES http_test.cc LIBS shoal_web shoal_daemon)
shoal_test(daemon_test SOURCES daemon_test.cc LIBS shoal_daemon)
