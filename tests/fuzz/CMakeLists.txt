# Fuzz targets, one program each: fuzz.h says what they are made of, CONTRIBUTING.md how they are run.
option(SHOAL_FUZZER "Build the fuzz targets with libFuzzer (clang only)" OFF)

add_library(shoal_fuzz STATIC fuzz.cc messages.cc wire.cc)
target_link_libraries(shoal_fuzz PUBLIC shoal_common)
if(SHOAL_FUZZER)
  if(NOT CMAKE_CXX_COMPILER_ID MATCHES Clang)
    message(FATAL_ERROR "SHOAL_FUZZER needs clang: cmake ... -DCMAKE_CXX_COMPILER=clang++-19")
  endif()
  foreach(library shoal_proto shoal_common shoal_daemon shoal_report shoal_client shoal_metaserver shoal_chunkserver shoal_fuse
          shoal_fuzz)
    target_compile_options(${library} PRIVATE -fsanitize=fuzzer-no-link)
  endforeach()
  target_compile_options(shoal_proto PRIVATE -O0)  # optimised, it takes nearly half of the first target's build
  # asio 1.22 doesn't know that clang has coroutines.
  target_compile_definitions(shoal_common PUBLIC ASIO_HAS_CO_AWAIT=1)
  add_compile_options(-Wno-unused-private-field)  # of the unit tests' headers; g++ has no such warning
  add_library(shoal_fuzz_replay OBJECT replay_main.cc)
  target_link_libraries(shoal_fuzz_replay PRIVATE shoal_common)
  # In smaller units than the other builds use: a build that is stopped on time loses the unit that it was compiling.
  if(NOT SHOAL_UNITY)
    block()
      set(SHOAL_UNITY ON)
      shoal_unity(${SHOAL_JOINED_PROTO} shoal_common shoal_daemon shoal_report shoal_fuzz shoal_client shoal_metaserver
        shoal_chunkserver shoal_fuse)
    endblock()
  endif()
else()
  target_sources(shoal_fuzz PRIVATE replay_main.cc)
  shoal_reuse_precompiled(shoal_fuzz)
  shoal_unity(shoal_fuzz)
endif()

# shoal_fuzz_target(NAME_fuzz.cc RUNS number [LIBS lib...]): the program build/bin/fuzz/fuzz_NAME, and a test that takes
# the seeds and corpus/NAME, then so many mutations of them (1 to 3 s).
function(shoal_fuzz_target source)
  cmake_parse_arguments(F "" "RUNS" "LIBS" ${ARGN})
  string(REGEX REPLACE "_fuzz\\.cc$" "" name ${source})
  set(target fuzz_${name})
  add_executable(${target} ${source})
  set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/fuzz)
  target_link_libraries(${target} PRIVATE shoal_fuzz ${F_LIBS})
  if(SHOAL_FUZZER)
    target_compile_options(${target} PRIVATE -fsanitize=fuzzer-no-link)
    target_link_options(${target} PRIVATE -fsanitize=fuzzer)
    # The same target with the other main, for its --write-seeds.
    add_executable(seeds_${name} $<TARGET_OBJECTS:${target}>)
    set_target_properties(seeds_${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/fuzz)
    target_link_libraries(seeds_${name} PRIVATE shoal_fuzz_replay shoal_fuzz ${F_LIBS})
    return()
  endif()
  shoal_compile_quickly(${target})
  if(SHOAL_SANITIZER STREQUAL "thread")  # 10 to 50 times slower
    math(EXPR F_RUNS "${F_RUNS} / 10")
  endif()
  set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  if(NOT EXISTS ${corpus})
    set(corpus "")
  endif()
  # A sanitizer's finding must end in SIGABRT: then the input is kept.
  set(environment
    "ASAN_OPTIONS=abort_on_error=1:detect_stack_use_after_return=0"
    "UBSAN_OPTIONS=print_stacktrace=1:abort_on_error=1"
    "TSAN_OPTIONS=abort_on_error=1:report_mutex_bugs=0:suppressions=${CMAKE_SOURCE_DIR}/tests/tsan.supp")
  shoal_add_test(${target} TIMEOUT 180 LABELS fuzz ENVIRONMENT ${environment}
    COMMAND $<TARGET_FILE:${target}> --runs ${F_RUNS} ${corpus})
endfunction()

shoal_fuzz_target(config_fuzz.cc RUNS 10000 LIBS shoal_daemon)
shoal_fuzz_target(mount_fuzz.cc RUNS 50000 LIBS shoal_fuse)
shoal_fuzz_target(frame_fuzz.cc RUNS 300000)
shoal_fuzz_target(connection_fuzz.cc RUNS 3000)
shoal_fuzz_target(handshake_fuzz.cc RUNS 3000)
shoal_fuzz_target(client_fuzz.cc RUNS 500 LIBS shoal_client GTest::gtest)
shoal_fuzz_target(report_fuzz.cc RUNS 5000 LIBS shoal_report)
shoal_fuzz_target(replica_file_fuzz.cc RUNS 2000 LIBS shoal_chunkserver_test)
shoal_fuzz_target(directory_files_fuzz.cc RUNS 20000 LIBS shoal_chunkserver_test)
shoal_fuzz_target(chunkserver_fuzz.cc RUNS 1000 LIBS shoal_chunkserver_test)
shoal_fuzz_target(log_check_fuzz.cc RUNS 1000 LIBS shoal_metaserver leveldb)
shoal_fuzz_target(metaserver_fuzz.cc RUNS 500 LIBS shoal_metaserver GTest::gtest)
