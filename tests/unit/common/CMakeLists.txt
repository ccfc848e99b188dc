shoal_test(task_test SOURCES task_test.cc LIBS shoal_common)
shoal_test(base_test SOURCES base_test.cc contact_test.cc methods_test.cc printable_test.cc processors_test.cc states_test.cc
  work_queue_test.cc
  certainty_test.cc fill_test.cc
  LIBS shoal_common PkgConfig::XXHASH)
shoal_test(stripe_test SOURCES erasure/stripe_test.cc erasure/stripe_reader_test.cc LIBS shoal_common)
shoal_test(metaservers_test SOURCES metaservers_test.cc LIBS shoal_common)
shoal_test(rpc_test SOURCES rpc_test.cc LIBS shoal_common)
# The same over encrypted connections.
shoal_add_test(rpc_test_encrypted ENVIRONMENT SHOAL_TEST_ENCRYPTED=1 COMMAND ${CMAKE_BINARY_DIR}/bin/tests/rpc_test)
shoal_test(rpc_overload_test SOURCES rpc_overload_test.cc ${CMAKE_SOURCE_DIR}/tests/fuzz/wire.cc LIBS shoal_common)
foreach(name rpc_test rpc_overload_test rpc_encrypted_test)  # the same with the sockets on other threads
  shoal_add_test(${name}_threads ENVIRONMENT SHOAL_TEST_THREADS=1 COMMAND ${CMAKE_BINARY_DIR}/bin/tests/${name})
endforeach()
shoal_test(rpc_client_key_test SOURCES rpc/client_key_test.cc LIBS shoal_common)
shoal_test(rpc_tls_stream_test SOURCES rpc/tls_stream_test.cc LIBS shoal_common)
shoal_test(rpc_encrypted_test SOURCES rpc/encrypted_test.cc ${CMAKE_SOURCE_DIR}/tests/fuzz/wire.cc
  LIBS shoal_common OpenSSL::SSL)
