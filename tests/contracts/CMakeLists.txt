# One test for each language binding, which runs the quick part of `tools/test contracts`. The test is skipped (exit
# status 77) if the language's toolchain is not installed.
file(GLOB scripts CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} */run)
foreach(script ${scripts})
  get_filename_component(language ${script} DIRECTORY)
  shoal_add_test(contracts_${language} TIMEOUT 900 LABELS cluster
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run ${CMAKE_BINARY_DIR} --quick ${language})
endforeach()

# Tests the S3 gateway with the client library boto3.
shoal_add_test(s3_test TIMEOUT 1200 LABELS cluster COMMAND ${CMAKE_SOURCE_DIR}/client/s3/tests/run ${CMAKE_BINARY_DIR})

# Tests the Kubernetes CSI driver, with the conformance suite csi-sanity among others.
shoal_add_test(csi_test TIMEOUT 900 LABELS cluster COMMAND ${CMAKE_SOURCE_DIR}/client/csi/tests/run ${CMAKE_BINARY_DIR})
