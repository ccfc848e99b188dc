// shoal servers: chunkservers and their disks.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "common/cluster/fill.h"
#include "common/cluster/states.h"
#include "common/proto/meta.pb.h"
#include "common/proto/servers.pb.h"
#include "common/report/status.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

std::string StateText(const pb::ServerStatus& server, const pb::ServerNotes& notes) {
  std::string state = server.state();
  if (!server.impairment().empty()) state += ", impaired";
  if (notes.draining()) state += ", draining";
  const bool said = StateIn(server) == ServerState::kMaintenance && !notes.draining();
  if (notes.maintenance_ns()) {
    std::string time = FormatTime(notes.maintenance_ns()).substr(11, 5);  // of the day
    state += fmt::format("{} until {} UTC", said ? "" : ", maintenance", time);
  }
  return state;
}

std::string Fill(uint64_t used, uint64_t capacity) {
  double share = capacity ? static_cast<double>(used) / static_cast<double>(capacity) : 0;
  return Bar(share, 10) + " " + FormatPercent(used, capacity);
}

}  // namespace

int RunServers(const Arguments& arguments) {
  ClusterCommand command("servers", "Lists the chunkservers and their disks.");
  if (auto exit = command.Start(arguments)) return *exit;
  auto answer = command.metaserver().Call<pb::ListServersResponse>(pb::LIST_SERVERS, pb::ListServersRequest());
  if (!answer) return command.Fail(Failure::Unreachable(answer.error(), "shoal status"));
  std::map<uint32_t, pb::ServerNotes> notes;
  auto told = command.metaserver().Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, pb::ChangeServerRequest());
  if (told) {
    for (const auto& one : told->servers()) notes[one.server()] = one;
  }
  nlohmann::ordered_json servers = nlohmann::ordered_json::array();
  const bool classes = std::ranges::any_of(answer->servers(), [](const auto& s) { return !s.storage_class().empty(); });
  auto with_class = [classes](std::vector<std::string> cells, const std::string& label) {
    if (classes) cells.insert(cells.begin() + 3, label.empty() ? "-" : label);
    return cells;
  };
  Table table(with_class({">id", "name", "state", "rack", "host", "fill", ">used", ">capacity", ">copies", ">load",
                          ">heartbeat", "version"},
                         "class"));
  Table disks({"disk", "state", "fill", ">used", ">capacity", ">free"});
  for (const auto& server : answer->servers()) {
    const pb::ServerNotes& said = notes[server.id()];
    nlohmann::ordered_json object = ServerJson(server);
    object["draining"] = said.draining();
    object["rack_label"] = said.rack_label();
    object["class_label"] = said.class_label();
    object["maintenance_until"] = nullptr;
    if (said.maintenance_ns()) object["maintenance_until"] = FormatTime(said.maintenance_ns());
    servers.push_back(std::move(object));
    table.Row(with_class(
        {fmt::format("{}", server.id()), server.name(), StateText(server, said),
         server.rack().empty() ? "-" : server.rack(), server.host(), Fill(FilledBytes(server), server.capacity_bytes()),
         FormatSize(server.used_bytes()), FormatSize(server.capacity_bytes()), fmt::format("{}", server.replicas()),
         fmt::format("{}", server.load()),
         FormatDuration(std::chrono::milliseconds(server.last_heartbeat_ms())) + " ago", server.version()},
        server.storage_class()));
    for (const auto& disk : server.disks()) {
      disks.Row({server.name() + ":" + disk.path(),
                 disk.reason().empty() ? disk.state() : disk.state() + ": " + disk.reason(),
                 Fill(FilledBytes(disk), disk.capacity_bytes()), FormatSize(disk.used_bytes()),
                 FormatSize(disk.capacity_bytes()), FormatSize(disk.free_bytes())});
    }
  }
  std::string text = table.empty() ? "No chunkserver has registered yet.\n" : table.Text();
  if (!disks.empty()) text += "\n" + disks.Text();
  return command.Answer({{"servers", std::move(servers)}}, text);
}

}  // namespace shoal::cli
