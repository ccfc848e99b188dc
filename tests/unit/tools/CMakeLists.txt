shoal_test(tools_patience_test SOURCES patience_test.cc LIBS shoal_common)
