#include "tools/cli/dev/process.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <thread>

#include "common/daemon/daemon.h"
#include "common/os/descriptor.h"
#include "common/os/system_calls.h"
#include "fuse/base/control.h"
#include "fuse/mounting/mount_table.h"
#include "metaserver/db/state_db.h"
#include "metaserver/server/founding.h"
#include "metaserver/standby/member_file.h"
#include "tools/cli/meta/members.h"

namespace shoal::cli::dev {
namespace {

using Clock = std::chrono::steady_clock;

// Whether a server could not listen there. Connections that have ended do not count, as they do not for a server.
bool IsPortTaken(uint16_t port) {
  const Descriptor probe(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  const sockaddr_in at{.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  return bind(probe.get(), reinterpret_cast<const sockaddr*>(&at), sizeof at) != 0 && errno == EADDRINUSE;
}

// Which port of a server that has failed to start another process has; 0: none.
uint16_t TakenPort(const Layout& layout, const Server& server) {
  if (Running(layout, server.name)) return 0;  // it is only slow, and may have the ports itself
  for (const uint16_t port : {server.port, server.http_port}) {
    if (port != 0 && IsPortTaken(port)) return port;
  }
  return 0;
}

// A metaserver that has nothing yet, and is not the first of a new cluster.
bool Joins(const Layout& layout, const Server& server) {
  const auto has_begun = [&layout](const Server& one) {
    const std::string data = layout.dir + "/" + one.name;
    return meta::standby::IsMember(RealFiles(), data) || meta::HasState(data);
  };
  return server.kind() == "metaserver" && !has_begun(server) && std::ranges::any_of(layout.Metaservers(), has_begun);
}

Result<std::vector<std::string>> CommandOf(const Layout& layout, const Server& server) {
  std::vector<std::string> command{Program("shoal-" + server.kind()), "--daemon"};
  if (server.kind() == "etcd") {
    command.insert(command.end(), {"--data", layout.dir + "/" + server.name, "--log-file", layout.LogPath(server.name),
                                   "--pid-file", layout.PidPath(server.name)});
    return command;
  }
  if (server == layout.gateway) {
    command.insert(command.end(),
                   {"--root", kBuckets, "--config", layout.ClientConfigPath(), "--listen", server.address(), "--http",
                    fmt::format("127.0.0.1:{}", server.http_port), "--log-file", layout.LogPath(server.name),
                    "--pid-file", layout.PidPath(server.name)});
    return command;
  }
  command.insert(command.end(), {"--config", layout.ConfigPath(server.name)});
  if (!Joins(layout, server)) return command;
  ClientSettings client = layout.Client();
  client.patience = 30s;
  if (const auto enabled = ChangeMembers(client, "dev start", pb::ChangeStandbysRequest::ENABLE); !enabled)
    return Fail(ErrorCode::kUnavailable, enabled.error().message);
  std::erase(client.meta, server.address());
  command.insert(command.end(), {"--join", fmt::format("{}", fmt::join(client.meta, ","))});
  return command;
}

// By its name: what the layout says of the server may change.
Status StartServer(Layout& layout, const std::string& name) {
  for (int attempt = 1;; ++attempt) {
    const std::vector<Server> servers = layout.Daemons();
    const Server& server = *std::ranges::find(servers, name, &Server::name);
    TRY_ASSIGN(const std::vector<std::string> command, CommandOf(layout, server));
    const Result<std::string> ran = RunToReady(command, 120s, name, layout.LogPath(name));
    Status status = ran ? Status() : Fail(ran.error());
    if (status || attempt == 10) return status;
    const uint16_t taken = TakenPort(layout, server);
    if (!taken || (taken == server.port && server.kind() == "metaserver" && !layout.is_new)) return status;
    TRY(layout.ReplacePort(taken));
  }
}

}  // namespace

std::string LastLines(const Layout& layout, const std::string& name, size_t lines) {
  std::ifstream in(layout.LogPath(name), std::ios::binary | std::ios::ate);
  auto size = static_cast<std::streamoff>(in.tellg());
  in.seekg(std::max<std::streamoff>(0, size - 8192));
  std::string text{std::istreambuf_iterator<char>(in), {}};
  while (text.ends_with('\n')) text.pop_back();
  size_t at = text.size();
  for (size_t i = 0; i < lines && at != text.npos && at > 0; ++i) at = text.rfind('\n', at - 1);
  return at == text.npos ? text : text.substr(at == 0 ? 0 : at + 1);
}

Result<std::string> RunToReady(const std::vector<std::string>& command, Duration timeout, const std::string& name,
                               const std::string& log) {
  return RunChild(command, timeout, fmt::format("{} to start; its log is {}", name, log));
}

std::optional<pid_t> Running(const Layout& layout, const std::string& name) {
  return PidFile::Holder(layout.PidPath(name));
}

ProcessState StateOfProcess(std::optional<pid_t> pid) {
  if (!pid) return ProcessState::kNotRunning;
  std::ifstream in(fmt::format("/proc/{}/stat", *pid));
  std::string text;
  std::getline(in, text);
  size_t paren = text.rfind(')');
  if (paren == text.npos || paren + 2 >= text.size()) return ProcessState::kNotRunning;
  return text[paren + 2] == 'T' || text[paren + 2] == 't' ? ProcessState::kFrozen : ProcessState::kRunning;
}

bool IsMounted(const std::string& path) {
  const Result<std::string> real = fuse::AbsolutePath(path);  // the kernel's table knows no links
  return real && FindMount(*real);
}

bool WasRemoved(const Layout& layout, const Server& server) {
  if (server.kind() != "metaserver") return false;
  const auto member = meta::standby::LoadMember(RealFiles(), layout.dir + "/" + server.name);
  return member && meta::standby::WasRemoved(*member);
}

Result<std::vector<std::string>> StartServers(Layout& layout) {
  std::vector<std::string> started;
  if (layout.is_new) {
    TRY(meta::SaveFounding(RealFiles(), layout.dir + "/" + layout.metaserver.name,
                           {.state = meta::Founding::State::kInit}));
  }
  std::vector<Server> servers = layout.Servers();
  std::ranges::stable_partition(servers, [&layout](const Server& server) { return !Joins(layout, server); });
  for (const Server& server : servers) {
    if (Running(layout, server.name) || WasRemoved(layout, server)) continue;
    if (Status status = StartServer(layout, server.name); !status) {
      return Fail(status.error().code, fmt::format("{} does not start: {} (log: {})", server.name,
                                                   status.error().message, layout.LogPath(server.name)));
    }
    started.push_back(server.name);
  }
  return started;
}

Result<bool> StartGateway(Layout& layout) {
  if (!layout.has_gateway() || Running(layout, layout.gateway.name)) return false;
  TRY(StartServer(layout, layout.gateway.name));
  return true;
}

Result<bool> StartMount(const Layout& layout) {
  if (layout.mount.empty()) return false;
  if (const std::optional<pid_t> pid = Running(layout, "mount")) {
    if (IsMounted(layout.mount)) return false;
    // That process goes on as long as it writes out, or another mount namespace has a copy of the mount. The name of
    // its pid file is for the new mount's.
    rename(layout.PidPath("mount").c_str(), layout.PidPath(kOldMount + std::to_string(*pid)).c_str());
  }
  const auto status =
      RunToReady({Program("shoal"), "mount", "--config", layout.ClientConfigPath(), "-ocache_root_acl,noflush_on_close",
                  "--pid-file", layout.PidPath("mount"), "--log-file", layout.LogPath("mount"), layout.mount},
                 120s, "the mount", layout.LogPath("mount"));
  if (!status)
    return Fail(status.error().code, fmt::format("{} (log: {})", status.error().message, layout.LogPath("mount")));
  return true;
}

ServerProcess::ServerProcess(const Layout& layout, std::string name)
    : name_(std::move(name)),
      pid_file_(layout.PidPath(name_)),
      pid_(PidFile::Holder(pid_file_)),
      process_(pid_ ? OpenProcess(*pid_) : -1) {}

bool ServerProcess::AwaitExit(Duration timeout) const {
  if (process_) return fuse::PollFor(process_.get(), timeout);
  for (const auto deadline = Clock::now() + timeout; PidFile::Holder(pid_file_) == pid_;) {
    if (Clock::now() > deadline) return false;
    std::this_thread::sleep_for(10ms);
  }
  return true;
}

Result<bool> ServerProcess::End(Duration patience) const {
  if (!pid_) return false;
  if (PidFile::Holder(pid_file_) == pid_) {  // else it is exiting, or its pid may be another's by now
    if (kill(*pid_, SIGTERM) != 0 && errno != ESRCH)
      return Fail(ErrnoError(errno, fmt::format("can't stop {} (process {})", name_, *pid_)));
    kill(*pid_, SIGCONT);  // a frozen one would never see it
  }
  if (AwaitExit(patience)) return true;
  kill(*pid_, SIGKILL);
  if (AwaitExit(10s)) return true;
  return Fail(ErrorCode::kTimeout, fmt::format("{} (process {}) does not exit", name_, *pid_));
}

}  // namespace shoal::cli::dev
