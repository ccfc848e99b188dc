# Builds and tests the deterministic simulator, which docs/internals/simulator.md describes.
add_library(shoal-sim MODULE
  preload/clocks.cc preload/control.cc preload/descriptors.cc preload/disk.cc preload/events.cc preload/file_io.cc
  preload/file_names.cc preload/file_status.cc preload/host.cc preload/journal.cc preload/network.cc
  preload/process_end.cc preload/process_start.cc preload/scheduler.cc preload/socket_io.cc preload/sockets.cc
  preload/threads.cc preload/timers.cc preload/world.cc ../support/mutation.cc)
target_include_directories(shoal-sim PRIVATE ${XXHASH_INCLUDE_DIRS})
target_compile_options(shoal-sim PRIVATE -O2 -fvisibility=hidden -fno-exceptions)
target_link_options(shoal-sim PRIVATE LINKER:-z,initfirst,-z,now,--as-needed)
target_link_libraries(shoal-sim PRIVATE Threads::Threads ${CMAKE_DL_LIBS})
shoal_unity(shoal-sim)

add_executable(mount-model mount_model.cc)
set_target_properties(mount-model PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(mount-model PRIVATE shoal_api)
add_dependencies(shoal-sim mount-model)
add_dependencies(default_tests shoal-sim)

if(CMAKE_CROSSCOMPILING)  # register no tests, since the host's Python can't load the cross-compiled libraries
  return()
endif()

shoal_python_test(etcd_stand_in_test etcd_stand_in_test.py TIMEOUT 180)

shoal_add_test(simulator_test TIMEOUT 600 LABELS cluster
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/simulator_test.py ${CMAKE_BINARY_DIR}/bin)

shoal_add_test(sim_history_test TIMEOUT 60 COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/history_test.py)

# These tests use fixed seeds, so that a failure comes from the commit under test and not from a new random case.
# `tools/test search` tries new seeds.
set(histories TIMEOUT 3600 LABELS cluster background COMMAND)
set(sim ${CMAKE_SOURCE_DIR}/tools/sim --bin ${CMAKE_BINARY_DIR}/bin --jobs 1 --shrink 0)
if(SHOAL_LONG)
  shoal_add_test(sim_rediscovery_test LABELS cluster COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/rediscovery_test.py ${CMAKE_BINARY_DIR}/bin)
  shoal_add_test(sim_points_test ${histories} ${sim} --points *)
  set(seeds 1..50)
else()
  set(seeds 1..8)
endif()
shoal_add_test(sim_seeds_test ${histories} ${sim} --seeds ${seeds})
shoal_add_test(sim_scripted_test ${histories} ${CMAKE_CURRENT_SOURCE_DIR}/scripted_test.py ${CMAKE_BINARY_DIR}/bin)
