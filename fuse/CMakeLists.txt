# The mount: libfuse's low-level API over the client's engine.
add_library(shoal_fuse STATIC
  attach.cc call.cc convert.cc control.cc creds.cc descriptor.cc dir_packer.cc file_ends.cc kernel_caches.cc mount.cc mount_fs.cc
  mount_options.cc mount_process.cc mount_table.cc ops.cc ops_attr.cc ops_dirs.cc ops_files.cc ops_ioctl.cc ops_locks.cc ops_names.cc
  ops_ranges.cc remount.cc request_reader.cc session.cc peer.cc sharing.cc unmount.cc watchdog.cc working_dirs.cc
  handles.cc kernel_caches_places.cc kernel_traits.cc ledger.cc mount_handover.cc unanswered.cc upgrade.cc
  answered_threads.cc kernel_caches_names.cc loss_notes.cc nested_mounts.cc sync_device.cc sync_hook.cc
  systemd/bus.cc systemd/units.cc
  keeper/channel.cc keeper/keeper.cc keeper/succession.cc keeper/worker.cc)
target_link_libraries(shoal_fuse PUBLIC shoal_client shoal_common PRIVATE shoal_daemon PkgConfig::FUSE3 ${CMAKE_DL_LIBS})

shoal_precompile(shoal_fuse <fuse/ops.h>)

# mount(8) and fstab find the file system by this name.
add_executable(mount.fuse.shoal mount_helper.cc)
target_link_libraries(mount.fuse.shoal PRIVATE shoal_version)
add_custom_command(TARGET mount.fuse.shoal POST_BUILD
  COMMAND ${CMAKE_COMMAND} -E create_symlink mount.fuse.shoal ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/umount.fuse.shoal)
# mount(8) looks in /sbin. Where that is a link, packages must name its target.
file(REAL_PATH /sbin sbin)
install(TARGETS mount.fuse.shoal DESTINATION ${sbin} COMPONENT client)
install(FILES ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/umount.fuse.shoal DESTINATION ${sbin} COMPONENT client)
