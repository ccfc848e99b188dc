// shoal version: of this program, the wire, and the kernel's FUSE.
#include "common/base/version.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/utsname.h>

#include <cerrno>
#include <nlohmann/json.hpp>

#include "common/rpc/rpc.h"
#include "tools/cli/ask_mount.h"
#include "tools/cli/command.h"

namespace shoal::cli {

int RunVersion(const Arguments& arguments) {
  Command command("version",
                  "Shows the versions of Shoal, its network protocol and the kernel, and of a mount's FUSE protocol.");
  std::string path;
  command.options().Argument("DIR", &path, "A mount point: also show the FUSE protocol that it uses", false);
  if (auto exit = command.Parse(arguments)) return *exit;
  utsname kernel{};
  uname(&kernel);
  nlohmann::ordered_json object{
      {"version", Version()}, {"wire_version", kWireVersion}, {"kernel", kernel.release}, {"compiler", __VERSION__}};
  std::string text = fmt::format("shoal {}\nnetwork protocol {}\nkernel {}\ncompiled by g++ {}\n", Version(),
                                 kWireVersion, kernel.release, __VERSION__);
  if (!path.empty()) {
    const Descriptor directory(open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (!directory && errno == EACCES) return command.Fail(ErrnoError(EACCES, path));
    const auto info = MountInfoOf(directory);
    if (!info)
      return command.Fail(
          Failure::Of({ErrorCode::kNotFound, path + " is not under a Shoal mount"}, "shoal mount --help"));
    object["fuse_protocol"] = fmt::format("7.{}", info->protocol_minor);
    object["mount_pid"] = info->pid;
    object["cluster"] = info->cluster_uuid;
    text += fmt::format("FUSE protocol 7.{} (mount process {})\ncluster {}\n", info->protocol_minor, info->pid,
                        info->cluster_uuid);
  }
  return command.Answer(object, text);
}

}  // namespace shoal::cli
