#include "tools/cli/dev/report.h"

#include <fmt/format.h>

#include <fstream>
#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/report/table.h"
#include "tools/cli/dev/process.h"

namespace shoal::cli::dev {
namespace {

enum class MountState {
  kMounted,
  kFrozen,
  kDead,  // mounted, but its process is gone
  kNotMounted,
};
constexpr auto WordsOf(MountState) {
  using enum MountState;
  return std::to_array<Named<MountState>>(
      {{kMounted, "mounted"}, {kFrozen, "frozen"}, {kDead, "dead"}, {kNotMounted, "not mounted"}});
}

MountState StateOfMount(const Layout& layout) {
  if (!IsMounted(layout.mount)) return MountState::kNotMounted;
  const auto pid = Running(layout, "mount");
  if (!pid) return MountState::kDead;
  std::ifstream children(fmt::format("/proc/{0}/task/{0}/children", *pid));  // the keeper's worker is among them
  for (pid_t child = 0; children >> child;) {
    if (StateOfProcess(child) == ProcessState::kFrozen) return MountState::kFrozen;
  }
  return StateOfProcess(pid) == ProcessState::kFrozen ? MountState::kFrozen : MountState::kMounted;
}

std::string HttpOf(const Server& server) {
  return server.port == 0 ? "" : fmt::format("http://127.0.0.1:{}", server.http_port);
}

}  // namespace

nlohmann::ordered_json ReportJson(const Layout& layout) {
  nlohmann::ordered_json servers = nlohmann::ordered_json::array();
  for (const Server& server : layout.Daemons()) {
    auto pid = Running(layout, server.name);
    servers.push_back({{"name", server.name},
                       {"state", WordOf(StateOfProcess(pid))},
                       {"pid", pid.value_or(0)},
                       {"address", server.address()},
                       {"http", HttpOf(server)},
                       {"log", layout.LogPath(server.name)},
                       {"data", layout.DataDirectories(server)}});
  }
  nlohmann::ordered_json mount = nullptr;
  if (!layout.mount.empty()) {
    mount = {{"path", layout.mount},
             {"state", WordOf(StateOfMount(layout))},
             {"pid", Running(layout, "mount").value_or(0)},
             {"log", layout.LogPath("mount")}};
  }
  return {{"dir", layout.dir},           {"config", layout.ClientConfigPath()}, {"meta", layout.metaserver.address()},
          {"replicas", layout.replicas}, {"servers", std::move(servers)},       {"mount", std::move(mount)}};
}

std::string ReportText(const Layout& layout) {
  Table table({"part", "state", ">pid", "address", "metrics and status"});
  for (const Server& server : layout.Daemons()) {
    auto pid = Running(layout, server.name);
    const std::string state =
        !pid && WasRemoved(layout, server)
            ? "removed (to add it again: shoal meta set-aside --dir " + Quoted(layout.dir + "/" + server.name) + ")"
            : WordOf(StateOfProcess(pid));
    table.Row({server.name, state, pid ? fmt::format("{}", *pid) : "-", server.address(), HttpOf(server)});
  }
  if (!layout.mount.empty()) {
    auto pid = Running(layout, "mount");
    table.Row({"mount", WordOf(StateOfMount(layout)), pid ? fmt::format("{}", *pid) : "-", layout.mount});
  }
  return fmt::format("Cluster in {} ({}, {} of each chunk)\n\n{}", layout.dir,
                     Count(layout.chunkservers.size(), "chunkserver"),
                     layout.replicas == 1 ? "1 copy" : fmt::format("{} copies", layout.replicas), table.Text("  "));
}

bool AllRunning(const Layout& layout) {
  for (const Server& server : layout.Daemons()) {
    if (StateOfProcess(Running(layout, server.name)) != ProcessState::kRunning && !WasRemoved(layout, server))
      return false;
  }
  return layout.mount.empty() || StateOfMount(layout) == MountState::kMounted;
}

}  // namespace shoal::cli::dev
