set(SHOAL_PROTOS
  proto/areas.proto proto/clients.proto proto/coding.proto proto/policy.proto
  proto/methods.proto proto/remover.proto proto/check.proto proto/meta.proto proto/chunk.proto proto/control.proto proto/record.proto
  proto/backup.proto proto/marks.proto
  proto/admin.proto proto/balance.proto proto/copies.proto proto/events.proto proto/keys.proto proto/lease.proto proto/mode.proto
  proto/servers.proto proto/standby.proto)
foreach(proto ${SHOAL_PROTOS})
  get_filename_component(name ${proto} NAME_WE)
  set(out ${PROJECT_BINARY_DIR}/common/proto/${name}.pb)
  add_custom_command(
    OUTPUT ${out}.cc ${out}.h
    COMMAND protobuf::protoc --cpp_out=${PROJECT_BINARY_DIR} -I${CMAKE_CURRENT_SOURCE_DIR}/.. common/${proto}
    DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${proto}
    WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR}/..
    VERBATIM)
  list(APPEND proto_sources ${out}.cc)
  list(APPEND proto_headers ${out}.h)
endforeach()
add_library(shoal_proto STATIC ${proto_sources})
target_link_libraries(shoal_proto PUBLIC protobuf::libprotobuf)
set_target_properties(shoal_proto PROPERTIES POSITION_INDEPENDENT_CODE ON)
# protoc gives two variables the same names in each source.
string(JOIN "\n" unique_names
  "#define SHOAL_JOIN_(a, b) a##b"
  "#define SHOAL_JOIN(a, b) SHOAL_JOIN_(a, b)"
  "#define schemas SHOAL_JOIN(schemas_, SHOAL_SOURCE)"
  "#define file_default_instances SHOAL_JOIN(file_default_instances_, SHOAL_SOURCE)")
set_target_properties(shoal_proto PROPERTIES UNITY_BUILD_CODE_BEFORE_INCLUDE "${unique_names}")
add_custom_target(shoal_proto_headers DEPENDS ${proto_headers})

# The wire and what everybody uses.
add_library(shoal_common STATIC
  base/buffer.cc base/checksum.cc base/clock.cc base/event_loop.cc base/fault_point.cc base/held_file.cc base/ini.cc
  base/log.cc base/loop_pool.cc base/metrics.cc base/printable.cc base/result.cc base/saved_text.cc base/secrets.cc base/turn_meter.cc base/uuid.cc base/version.cc
  base/work_queue.cc
  erasure/codec.cc erasure/row_solver.cc erasure/stripe.cc erasure/stripe_reader.cc erasure/stripe_table.cc
  os/descriptors.cc os/device.cc os/durable_mark.cc os/file_error.cc os/files.cc os/host_name.cc os/process_user.cc os/processors.cc
  os/encryption.cc os/mount_info.cc os/system_calls.cc os/threads.cc os/uncached.cc
  os/detached_call.cc os/timed_files.cc os/umask.cc
  rpc/address.cc rpc/auth.cc rpc/channel.cc rpc/client_key.cc rpc/cluster_key.cc rpc/connect.cc rpc/connection.cc
  rpc/connection_handshake.cc rpc/frame.cc rpc/methods.cc rpc/pass.cc rpc/ping.cc rpc/plain_networks.cc rpc/server.cc
  rpc/resolver.cc rpc/openssl_call.cc rpc/tls_handshake.cc rpc/tls_stream.cc rpc/wire.cc rpc/wire_read.cc rpc/wire_tls.cc
  rpc/wire_version.cc
  cluster/class_label.cc cluster/contact.cc cluster/identity.cc cluster/inventory.cc cluster/metaservers.cc cluster/prober.cc
  cluster/acl.cc cluster/address_memory.cc cluster/compare_replicas.cc cluster/states.cc cluster/unreached.cc)
add_dependencies(shoal_common shoal_proto_headers)
target_link_libraries(shoal_common PRIVATE ${CMAKE_DL_LIBS})
target_link_libraries(shoal_common
  PUBLIC shoal_proto fmt::fmt Threads::Threads
  PRIVATE spdlog::spdlog OpenSSL::SSL PkgConfig::ISAL PkgConfig::XXHASH)
# asio 1.22 chooses its allocator by what was included before it: one choice for all sources.
target_compile_definitions(shoal_common PUBLIC ASIO_STANDALONE ASIO_DISABLE_STD_ALIGNED_ALLOC)
set_target_properties(shoal_common PROPERTIES POSITION_INDEPENDENT_CODE ON)

if(NOT PROJECT_IS_TOP_LEVEL)
  return()
endif()
# What a daemon or a command needs besides: options and config files, /metrics over HTTP.
# (its sources are listed in common/daemon/CMakeLists.txt)
add_subdirectory(daemon)
add_subdirectory(report)
