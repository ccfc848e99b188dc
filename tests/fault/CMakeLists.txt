if(SHOAL_LONG)
  set(storm_length --seconds 600)
  set(corruption_length --count 3000 --files 300)
  set(linear_seconds 300)
  set(standby_linear_seconds 300)
else()
  set(storm_length --seconds 30)  # it goes on until each kind of fault has struck
  set(corruption_length --count 100 --files 50 --seconds 150)
  set(linear_seconds 15)
  set(standby_linear_seconds 25)  # three take-overs
endif()

# The storm: real processes, real faults, and a model of what every acknowledged operation allows.
add_executable(storm storm.cc actors.cc cold_actor.cc disk_faults.cc faults.cc file_actor.cc names_actor.cc standby_faults.cc)
set_target_properties(storm PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
target_link_libraries(storm PRIVATE shoal_cluster_test shoal_api)
shoal_reuse_precompiled(storm)
shoal_unity(storm)
add_dependencies(storm shoal shoal-metaserver shoal-chunkserver lossyfs)
shoal_add_test(storm_test TIMEOUT 900 LABELS cluster COMMAND $<TARGET_FILE:storm> ${storm_length})

# Disks that turn read-only, or run out of bytes or inodes.
shoal_python_test(bad_disks_test bad_disks.py TIMEOUT 600)

# Snapshots beside a silent mount, a quota across a take-over, and trash in a full cluster.
shoal_python_test(area_faults_test area_faults.py TIMEOUT 600)

# The corruption run: replica files are damaged by the thousand.
add_executable(corruption corruption.cc damage.cc data_set.cc pack_damage.cc)
set_target_properties(corruption PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
target_link_libraries(corruption PRIVATE shoal_cluster_test shoal_chunkserver)
shoal_reuse_precompiled(corruption)
shoal_unity(corruption)
add_dependencies(corruption shoal shoal-metaserver shoal-chunkserver)
shoal_add_test(corruption_test TIMEOUT 900 LABELS cluster COMMAND $<TARGET_FILE:corruption> ${corruption_length})

# Whether what several mounts see at the same time has an order. Mounts that forget nothing must be found out.
add_executable(linear linear/linear.cc linear/history.cc linear/objects.cc)
set_target_properties(linear PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
target_link_libraries(linear PRIVATE shoal_cluster_test)
shoal_reuse_precompiled(linear)
shoal_unity(linear)
add_dependencies(linear shoal shoal-metaserver shoal-chunkserver mutation)
set(linear LABELS cluster COMMAND $<TARGET_FILE:linear>)
shoal_add_test(linear_test TIMEOUT 300 ${linear} --seconds ${linear_seconds})
shoal_add_test(standby_linear_test TIMEOUT 300 ${linear} --take-overs --seconds ${standby_linear_seconds})
shoal_add_test(linear_finds_test TIMEOUT 300 ${linear} --calm --without-drops)
if(SHOAL_LONG)  # the simulator has these faults, but no mounts
  set(storm LABELS cluster COMMAND $<TARGET_FILE:storm> ${storm_length})
  shoal_add_test(standby_storm_test ${storm} --metaservers 3)
  shoal_add_test(snapshot_storm_test ${storm} --snapshots)
  shoal_add_test(erasure_storm_test ${storm} --code --snapshots)
  shoal_add_test(snapshot_linear_test ${linear} --snapshots --seconds ${linear_seconds})
endif()
shoal_test(linear_history_test SOURCES linear/history_test.cc linear/history.cc)

# What programs do on four mounts at once, under faults. `tools/test search` runs it with new seeds, and
# `tools/test kernels` on the kernels that users have.
set(mounts mounts/check_mounts.py TIMEOUT 900 ARGUMENTS)
shoal_python_test(mounts_test ${mounts} --no-standbys)
shoal_python_test(mounts_standby_test ${mounts} --standbys --rounds 4 --faults stall-trust take-over)
shoal_python_test(mounts_finds_test ${mounts} --no-standbys --faults calm --workloads counters --without-drops)

# A file system that forgets what was not synced, for power cuts of real processes.
add_library(shoal_forgetful_disk STATIC lossyfs/disk.cc)
add_executable(lossyfs lossyfs/lossyfs.cc)
set_target_properties(lossyfs PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
target_link_libraries(lossyfs PRIVATE shoal_forgetful_disk PkgConfig::FUSE3 Threads::Threads)
target_compile_definitions(lossyfs PRIVATE _FILE_OFFSET_BITS=64)
shoal_test(lossyfs_disk SOURCES lossyfs/disk_test.cc LIBS shoal_forgetful_disk)

# What Shoal believes of XFS and ext4, on disks that forget and fail.
shoal_test(loop_disk_test SOURCES loop_disk_test.cc loop_disk.cc ${CMAKE_SOURCE_DIR}/tests/cluster/support/process.cc LIBS shoal_common TIMEOUT 300)
add_dependencies(loop_disk_test lossyfs)
shoal_python_test(real_disks_test real_disks.py TIMEOUT 300)

# The fault matrix: a sample that follows from the seed, or all of it with SHOAL_LONG.
shoal_python_test(matrix_test matrix/matrix.py TIMEOUT 1200 ARGUMENTS ${CMAKE_BINARY_DIR}/bin --sample 1)
if(SHOAL_LONG)
  shoal_python_test(standby_faults_test matrix/metadata_faults.py TIMEOUT 600)
endif()
