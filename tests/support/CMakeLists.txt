# What tests of several folders share. Every test is linked to it, and compiled with its precompiled headers.
add_library(shoal_test_support STATIC fake_files.cc)
target_link_libraries(shoal_test_support PUBLIC shoal_common shoal_test_paths GTest::gtest)
shoal_precompile(shoal_test_support <gtest/gtest.h> <common/base/log.h> <common/rpc/rpc.h>
  <common/proto/admin.pb.h> <common/proto/chunk.pb.h> <common/proto/control.pb.h> <common/proto/meta.pb.h>
  <common/proto/record.pb.h> <nlohmann/json.hpp> <filesystem> <fstream> <future> <random> <regex>)

add_library(shoal_test_paths STATIC paths.cc)
target_compile_definitions(shoal_test_paths PRIVATE SHOAL_SOURCE_DIR="${CMAKE_SOURCE_DIR}" SHOAL_BUILD_DIR="${CMAKE_BINARY_DIR}")

add_library(shoal_joined_main STATIC joined_main.cc)
shoal_compile_quickly(shoal_joined_main)

add_library(mutation MODULE mutation.cc)
set_target_properties(mutation PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
target_compile_options(mutation PRIVATE -fno-sanitize=all)  # it is loaded into the system's programs, too
target_link_options(mutation PRIVATE -fno-sanitize=all)
