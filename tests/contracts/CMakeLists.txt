# The quick part of what `tools/test contracts` runs: one test a language. 77: its toolchain is not installed.
file(GLOB scripts CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */run)
foreach(script ${scripts})
  get_filename_component(language ${script} DIRECTORY)
  shoal_add_test(contracts_${language} TIMEOUT 900 LABELS cluster
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${CMAKE_BINARY_DIR} --quick ${language})
endforeach()

# The S3 gateway, with boto3.
shoal_add_test(s3_test TIMEOUT 1200 LABELS cluster COMMAND ${CMAKE_SOURCE_DIR}/client/s3/tests/run ${CMAKE_BINARY_DIR})

# The Kubernetes driver, with csi-sanity.
shoal_add_test(csi_test TIMEOUT 900 LABELS cluster COMMAND ${CMAKE_SOURCE_DIR}/client/csi/tests/run ${CMAKE_BINARY_DIR})
