# Which tests run beside each other, and in which order. tools/test gives ctest two slots for each processor, and one more.
# A test takes two, or one if it mostly waits; so there is always room for one that waits.
#
# A test is SERIAL (RUN_SERIAL), and has the machine to itself, if
# - it measures times or memory, or counts on short timeouts, as forced take-overs do;
# - it calls sync(2), which reaches the mounts of other tests; or
# - it keeps a mount namespace for long. That begins as a copy of this one, and holds the mounts of other tests.
#
# SERIAL tests leave most of the processors idle. So they run first, and tools/verdict runs the tests labelled `background`
# beside them, with a low priority and in a mount namespace of their own. Such a test may not depend on real time, and
# may use no port or mount that other tests can see.

# These are SERIAL only for their mounts. They go ahead of those that measure times, which so meet little of the background.
set(shoal_mounting_tests sync_and_unmount_test mount_test mount_helpers_test install_test hosts_test s3_test csi_test)

# These begin next, so that no long test is left to run alone at the end. The first six load the machine most, and so
# mostly meet each other.
set(shoal_long_tests
  sim_points_test sim_seeds_test storm_test linear_test power_cut_test balance_test
  contracts_python contracts_java corruption_test real_input_test chunkserver_power_cut coherence_test bad_disks_test
  cli_test commands_alike_test see_test web_test client_locks_test applications_test
  area_faults_test)

# These need a quarter of a processor or less, their servers included. Those without processes come first, beside the storm: a
# new cluster could be given the port of a server that the storm has killed.
set(shoal_waiting_tests
  metaserver_balance_balancer_test metaserver_chunks_service_test client_engine_test rpc_client_key_test
  metaserver_balance_balancer_test_caps metaserver_chunks_copies_test old_copies_test one_cluster_test client_keys_test refusals_test
  good_copies_test reports_space_test back_trash_test snapshot_faults_test erasure_hung_disk_test)

# These run with the threads of a large machine, whatever this one has.
set(shoal_threaded_tests
  storm_test linear_test power_cut_test matrix_test coherence_test corruption_test standby_faults_test
  real_input_test client_cluster_test client_api_test threads_test)

function(shoal_schedule name)
  if(name IN_LIST shoal_threaded_tests)
    set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT SHOAL_PROCESSORS=16)
  endif()
  if(NOT name IN_LIST shoal_waiting_tests)
    set_tests_properties(${name} PROPERTIES PROCESSORS 2)
  endif()
  set(order ${shoal_long_tests} ${shoal_waiting_tests})
  list(FIND order ${name} place)
  if(place GREATER_EQUAL 0)
    math(EXPR cost "100000 - ${place}")  # above the seconds that ctest remembers of the others
    set_tests_properties(${name} PROPERTIES COST ${cost})
  endif()
endfunction()

# shoal_serial(NAME...): makes tests SERIAL. It must follow shoal_schedule.
function(shoal_serial)
  foreach(name ${ARGN})
    set(cost 200000)
    if(name IN_LIST shoal_mounting_tests)
      set(cost 300000)
    endif()
    set_tests_properties(${name} PROPERTIES RUN_SERIAL TRUE COST ${cost})
  endforeach()
endfunction()
