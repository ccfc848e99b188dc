# The quick part of what `tools/test contracts` runs: one test a language. 77: its toolchain is not installed.
file(GLOB scripts CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */run)
foreach(script ${scripts})
  get_filename_component(language ${script} DIRECTORY)
  add_test(NAME contracts_${language} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${CMAKE_BINARY_DIR} --quick ${language})
  shoal_test_limits(contracts_${language} 900)
  set_tests_properties(contracts_${language} PROPERTIES LABELS cluster SKIP_RETURN_CODE 77)
endforeach()

# The S3 gateway, with boto3.
add_test(NAME s3_test COMMAND ${CMAKE_SOURCE_DIR}/client/s3/tests/run ${CMAKE_BINARY_DIR})
shoal_test_limits(s3_test 1200)
set_tests_properties(s3_test PROPERTIES LABELS cluster SKIP_RETURN_CODE 77)
shoal_serial(s3_test)

# The Kubernetes driver, with csi-sanity.
add_test(NAME csi_test COMMAND ${CMAKE_SOURCE_DIR}/client/csi/tests/run ${CMAKE_BINARY_DIR})
shoal_test_limits(csi_test 900)
set_tests_properties(csi_test PROPERTIES LABELS cluster SKIP_RETURN_CODE 77)
shoal_serial(csi_test)
