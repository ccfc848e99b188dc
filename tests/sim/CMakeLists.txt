# The deterministic simulator: docs/internals/simulator.md.
add_library(shoal-sim MODULE
  preload/clocks.cc preload/control.cc preload/descriptors.cc preload/disk.cc preload/events.cc preload/file_io.cc
  preload/file_names.cc preload/file_status.cc preload/host.cc preload/journal.cc preload/network.cc
  preload/process_end.cc preload/process_start.cc preload/scheduler.cc preload/socket_io.cc preload/sockets.cc
  preload/threads.cc preload/timers.cc preload/world.cc)
target_include_directories(shoal-sim PRIVATE ${XXHASH_INCLUDE_DIRS})
target_compile_options(shoal-sim PRIVATE -O2 -fvisibility=hidden -fno-exceptions)
target_link_options(shoal-sim PRIVATE LINKER:-z,initfirst,-z,now,--as-needed)
target_link_libraries(shoal-sim PRIVATE Threads::Threads ${CMAKE_DL_LIBS})
shoal_unity(shoal-sim)

add_executable(mount-model mount_model.cc)
set_target_properties(mount-model PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
target_link_libraries(mount-model PRIVATE shoal_api)
add_dependencies(shoal-sim mount-model)

if(CMAKE_CROSSCOMPILING)  # this machine's Python can't load the library
  return()
endif()

shoal_python_test(etcd_stand_in_test etcd_stand_in_test.py TIMEOUT 180)

add_test(NAME simulator_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/simulator_test.py ${CMAKE_BINARY_DIR}/bin)
shoal_test_limits(simulator_test 600)
set_tests_properties(simulator_test PROPERTIES LABELS cluster)

add_test(NAME sim_history_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/history_test.py)
shoal_test_limits(sim_history_test 60)

# Fixed seeds, so that a commit fails only for what it has changed. New seeds are for longer runs.
add_test(NAME sim_seeds_test COMMAND ${CMAKE_SOURCE_DIR}/tools/sim --bin ${CMAKE_BINARY_DIR}/bin --seeds 1..50 --jobs 1 --shrink 0)

if(SHOAL_LONG)
  add_test(NAME sim_rediscovery_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/rediscovery_test.py ${CMAKE_BINARY_DIR}/bin)
  shoal_test_limits(sim_rediscovery_test 3600)
  set_tests_properties(sim_rediscovery_test PROPERTIES LABELS cluster)
  set(points *)
else()
  set(points */kill,convert:*,build:*,part:*)
endif()
add_test(NAME sim_points_test COMMAND ${CMAKE_SOURCE_DIR}/tools/sim --bin ${CMAKE_BINARY_DIR}/bin --points ${points} --jobs 1 --shrink 0)

add_test(NAME sim_scripted_test COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/scripted_test.py ${CMAKE_BINARY_DIR}/bin)

foreach(name sim_seeds_test sim_points_test sim_scripted_test)
  shoal_test_limits(${name} 3600)  # on a busy machine they get a tenth of a processor
  set_tests_properties(${name} PROPERTIES LABELS "cluster;background")
endforeach()
