# The mount: libfuse's low-level API over the client's engine.
add_library(shoal_fuse STATIC
  proc/files.cc proc/lineage.cc proc/mappings.cc proc/own_threads.cc proc/reader.cc
  base/channel.cc base/control.cc base/creds.cc base/mount_options.cc base/unix_socket.cc
  mounting/attach.cc mounting/loss_notes.cc mounting/mount_table.cc mounting/remount.cc
  mounting/overlap.cc mounting/sharing.cc
  systemd/bus.cc systemd/units.cc
  state/file_names.cc state/ledger.cc state/unanswered.cc
  kernel/answered_threads.cc kernel/dir_packer.cc kernel/directory_moves.cc kernel/file_steps.cc kernel/kernel_file.cc
  kernel/kernel_traits.cc kernel/notifier.cc kernel/request_queue.cc kernel/request_reader.cc kernel/sync_device.cc
  kernel/sync_hook.cc
  fs/call.cc fs/convert.cc fs/file_change.cc fs/handles.cc fs/kernel_caches.cc fs/kernel_caches_names.cc
  fs/kernel_files.cc fs/kernel_files_answers.cc fs/kernel_pages.cc fs/kernel_sizes.cc fs/mount_fs.cc
  fs/database_guard.cc fs/database_guard_berkeley.cc fs/database_guard_lmdb.cc fs/mount_locks.cc fs/mount_tops.cc
  fs/appends.cc fs/closed_locks.cc fs/companions.cc fs/former_holders.cc fs/locked_mappings.cc
  fs/own_walk.cc fs/kernel_names.cc fs/rename_sources.cc fs/self_copies.cc
  fs/size_follower.cc fs/working_dirs.cc
  ops/attr.cc ops/dirs.cc ops/files.cc ops/ioctl.cc ops/locks.cc ops/names.cc ops/ops.cc ops/ranges.cc ops/session.cc
  ops/held_requests.cc ops/key_loan.cc
  handover/handover.cc
  keeper/keeper.cc keeper/mount_process.cc keeper/succession.cc keeper/watchdog.cc keeper/worker.cc
  mount.cc unmount.cc upgrade.cc)
target_link_libraries(shoal_fuse PUBLIC shoal_client shoal_common
  PRIVATE shoal_daemon PkgConfig::FUSE3 PkgConfig::SYSTEMD)

shoal_precompile(shoal_fuse <fuse/ops/ops.h>)

# mount(8) and fstab find the file system by this name.
add_executable(mount.fuse.shoal mount_helper.cc ../common/os/mount_info.cc)
target_link_libraries(mount.fuse.shoal PRIVATE shoal_version)
# mount(8) looks in /sbin. Where that is a link, packages must name its target.
file(REAL_PATH /sbin sbin)
install(TARGETS mount.fuse.shoal DESTINATION ${sbin} COMPONENT client)
foreach(link umount.fuse.shoal mount.fuseblk.shoal umount.fuseblk.shoal)
  add_custom_command(TARGET mount.fuse.shoal POST_BUILD
    COMMAND ${CMAKE_COMMAND} -E create_symlink mount.fuse.shoal ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${link})
  install(FILES ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/${link} DESTINATION ${sbin} COMPONENT client)
endforeach()
