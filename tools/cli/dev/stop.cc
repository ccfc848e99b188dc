// shoal dev stop: unmounts and ends the servers; the data stays.
#include "tools/cli/dev/stop.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "common/daemon/server_main.h"
#include "fuse/mount.h"
#include "tools/cli/command.h"
#include "tools/cli/dev/process.h"

namespace shoal::cli {
namespace dev {

Result<Stopped> StopAll(const Layout& layout, bool force) {
  Stopped stopped;
  if (!layout.mount.empty() && (IsMounted(layout.mount) || Running(layout, "mount"))) {
    const ServerProcess mount(layout, "mount");  // now, since the unmount makes it release its pid file
    fuse::UnmountOptions options;
    options.force = force;
    Status status = IsMounted(layout.mount) ? fuse::Unmount(layout.mount, options) : Status{};
    if (!status && status.error().code == ErrorCode::kIo) {
      stopped.written = status;  // it is unmounted
    } else if (!status && status.error().code != ErrorCode::kNotFound) {
      return Fail(status.error());
    }
    // A detached mount ends when its last user goes; a mount process without a mount ends by SIGTERM.
    TRY(mount.End(30s));
    stopped.names.push_back("mount");
  }
  std::error_code ignore;
  for (const auto& file : std::filesystem::directory_iterator(layout.dir + "/run", ignore)) {
    const std::string name = file.path().stem();
    if (!name.starts_with(kOldMount)) continue;
    TRY(ServerProcess(layout, name).End(120s));  // it may have much to write out
    unlink(file.path().c_str());
  }
  std::vector<Server> servers = layout.Daemons();
  for (auto server = servers.rbegin(); server != servers.rend(); ++server) {
    TRY_ASSIGN(bool ran, ServerProcess(layout, server->name).End(30s));
    if (ran) stopped.names.push_back(server->name);
  }
  return stopped;
}

}  // namespace dev

int RunDevStop(const Arguments& arguments) {
  Command command("dev stop", "Unmounts a development cluster and stops its servers. The data stays.");
  std::string dir = "./shoal-dev";
  bool force = false;
  command.options().Text("dir", &dir, "Directory of the cluster", "DIR");
  command.options().Flag("force", &force, "Detach the mount even if programs still use it");
  if (auto exit = command.Parse(arguments)) return *exit;
  dir = AbsolutePath(dir);
  auto layout = dev::Layout::Load(dir);
  if (!layout) return command.Fail(layout.error(), "name the directory of the cluster: shoal dev stop --dir DIR");
  auto lock = dev::LockCluster(dir);
  if (!lock) return command.Fail(lock.error());
  auto stopped = dev::StopAll(*layout, force);
  if (!stopped) {
    return command.Fail(stopped.error(),
                        stopped.error().code == ErrorCode::kBusy
                            ? "stop those programs, or detach the mount: shoal dev stop --force --dir " + Quoted(dir)
                            : "shoal dev status --dir " + Quoted(dir));
  }
  const std::vector<std::string>& names = stopped->names;
  if (!stopped->written) {
    const Error& lost = stopped->written.error();
    return command.Fail(Error{lost.code, fmt::format("stopped {}; {}", fmt::join(names, ", "), lost.message)},
                        "look into " + layout->LogPath("mount"));
  }
  std::string text = names.empty() ? "Nothing was running.\n" : fmt::format("Stopped {}.\n", fmt::join(names, ", "));
  return command.Answer({{"dir", dir}, {"stopped", names}}, text);
}

}  // namespace shoal::cli
