shoal_test(report_test SOURCES numbers_test.cc report_test.cc LIBS shoal_report)
