// shoal umount DIR: unmounts, and waits until everything has been written out.
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/daemon/server_main.h"
#include "fuse/mount.h"
#include "tools/cli/command.h"

namespace shoal::cli {

int RunUmount(const Arguments& arguments) {
  Command command("umount", "Unmounts the file system, and waits until all buffered data is written.");
  fuse::UnmountOptions options;
  std::string path;
  command.options().Flag(
      "force", &options.force,
      "Detach the mount even if programs use it, and then return at once; their open files go on working");
  command.options().Time("timeout", &options.timeout, "How long to wait for the mount process to exit");
  command.options().Argument("DIR", &path, "The mount point", true);
  if (auto exit = command.Parse(arguments)) return *exit;
  path = AbsolutePath(path);
  if (Status status = fuse::Unmount(path, options); !status) {
    std::string next = "to list the mounts, run: findmnt -t fuse.shoal,fuseblk.shoal";
    if (status.error().code == ErrorCode::kBusy)
      next = "stop those programs, or detach the mount: shoal umount --force " + Quoted(path);
    if (status.error().code == ErrorCode::kIo)
      next = "look into its log, by default " + fuse::DefaultMountLog(path, geteuid() == 0);
    return command.Fail(status.error(), next);
  }
  return command.Answer({{"mountpoint", path}}, "");
}

}  // namespace shoal::cli
