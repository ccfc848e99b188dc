# The mount: libfuse's low-level API over the client's engine.
add_library(shoal_fuse STATIC
  attach.cc call.cc convert.cc control.cc creds.cc descriptor.cc dir_packer.cc file_ends.cc kernel_caches.cc mount.cc mount_fs.cc
  mount_options.cc mount_process.cc mount_table.cc ops.cc ops_attr.cc ops_dirs.cc ops_files.cc ops_ioctl.cc ops_locks.cc ops_names.cc
  ops_ranges.cc remount.cc request_reader.cc session.cc peer.cc sharing.cc unmount.cc watchdog.cc working_dirs.cc
  handles.cc kernel_caches_places.cc kernel_traits.cc ledger.cc mount_handover.cc unanswered.cc upgrade.cc
  keeper/channel.cc keeper/keeper.cc keeper/succession.cc keeper/worker.cc)
target_link_libraries(shoal_fuse PUBLIC shoal_client shoal_common PRIVATE shoal_daemon PkgConfig::FUSE3)

shoal_precompile(shoal_fuse <fuse/ops.h>)

# mount(8) and fstab find the file system by this name.
add_executable(mount.fuse.shoal mount_helper.cc)
target_link_libraries(mount.fuse.shoal PRIVATE shoal_version)
# mount(8) looks in /sbin. Where that is a link, packages must name its target.
file(REAL_PATH /sbin sbin)
install(TARGETS mount.fuse.shoal DESTINATION ${sbin} COMPONENT client)
