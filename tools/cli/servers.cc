// shoal servers: chunkservers and their disks.
#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "common/base/test_cap.h"
#include "common/cluster/fill.h"
#include "common/cluster/states.h"
#include "common/proto/meta.pb.h"
#include "common/proto/servers.pb.h"
#include "common/report/numbers.h"
#include "common/report/racks.h"
#include "common/report/status.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

const size_t kTroubledRows = TestCap<size_t>(30);

using NotesById = std::map<uint32_t, pb::ServerNotes>;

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
  if (capacity == 0) return "-";
  double share = static_cast<double>(used) / static_cast<double>(capacity);
  return Bar(share, 10) + " " + FormatPercent(used, capacity);
}

std::string TableOfServers(const ServerStatuses& servers, NotesById& notes) {
  const bool classes = std::ranges::any_of(servers, [](const auto& s) { return !s.storage_class().empty(); });
  auto with_class = [classes](std::vector<std::string> cells, const std::string& label) {
    if (classes) cells.insert(cells.begin() + 3, label.empty() ? "-" : label);
    return cells;
  };
  Table table(with_class({">id", "name", "state", "rack", "host", "fill", ">used", ">capacity", ">copies", ">load",
                          ">heartbeat", "version"},
                         "class"));
  for (const auto& server : servers) {
    table.Row(with_class(
        {fmt::format("{}", server.id()), server.name(), StateText(server, notes[server.id()]),
         server.rack().empty() ? "-" : server.rack(), server.host(), Fill(FilledBytes(server), server.capacity_bytes()),
         FormatSize(server.used_bytes()), FormatSize(server.capacity_bytes()), fmt::format("{}", server.replicas()),
         fmt::format("{}", server.load()), FormatDuration(FromMilliseconds(server.last_heartbeat_ms())) + " ago",
         server.version()},
        server.storage_class()));
  }
  return table.Text();
}

using NamedDisk = std::pair<const pb::ServerStatus*, const pb::DiskStatus*>;

std::vector<NamedDisk> NamedDisks(const ServerStatuses& servers) {
  std::vector<NamedDisk> disks;
  for (const auto& server : servers) {
    for (const auto& disk : server.disks()) disks.emplace_back(&server, &disk);
  }
  return disks;
}

std::string TableOfDisks(const std::vector<NamedDisk>& disks) {
  Table table({"disk", "state", "fill", ">used", ">capacity", ">free"});
  for (const auto& [server, disk] : disks) {
    table.Row({server->name() + ":" + disk->path(),
               disk->reason().empty() ? disk->state() : disk->state() + ": " + disk->reason(),
               Fill(FilledBytes(*disk), disk->capacity_bytes()), FormatSize(disk->used_bytes()),
               FormatSize(disk->capacity_bytes()), FormatSize(disk->free_bytes())});
  }
  return table.empty() ? "" : "\n" + table.Text();
}

std::string AndMore(size_t rows) {
  return rows > kTroubledRows ? fmt::format("and {} more\n", rows - kTroubledRows) : "";
}

// Of a large cluster: the servers and disks that are not as usual, the worst first, and then the racks.
std::string SummaryOfServers(const ServerStatuses& servers, NotesById& notes) {
  std::vector<const pb::ServerStatus*> unusual;
  for (const auto& server : servers) {
    if (StateText(server, notes[server.id()]) != WordOf(ServerState::kLive)) unusual.push_back(&server);
  }
  std::ranges::stable_partition(unusual, [](const auto* server) { return StateIn(*server) != ServerState::kLive; });
  ServerStatuses first;
  for (size_t i = 0; i < std::min(unusual.size(), kTroubledRows); ++i) *first.Add() = *unusual[i];
  std::vector<NamedDisk> disks = NamedDisks(servers);
  const size_t all_disks = disks.size();
  std::erase_if(disks, [](const NamedDisk& disk) { return StateIn(*disk.second) == DiskCondition::kOk; });
  std::ranges::stable_partition(disks,
                                [](const NamedDisk& disk) { return StateIn(*disk.second) != DiskCondition::kFull; });
  const size_t troubled = disks.size();
  disks.resize(std::min(troubled, kTroubledRows));
  const auto live = std::ranges::count_if(servers, [](const auto& s) { return StateIn(s) == ServerState::kLive; });
  std::string text = fmt::format("{} of {} servers live; {} of {} disks failed, hung or full\n", live, servers.size(),
                                 troubled, all_disks);
  if (!first.empty()) text += "\n" + TableOfServers(first, notes) + AndMore(unusual.size());
  return text + TableOfDisks(disks) + AndMore(troubled) + "\n" + RacksText(servers) +
         "\nTo list servers with their disks: shoal servers SERVER, shoal servers RACK, or shoal servers --all\n";
}

Status KeepNamed(const std::vector<std::string>& names, ServerStatuses* servers) {
  auto has = [](const pb::ServerStatus& server, const std::string& name) {
    return name == server.name() || name == std::to_string(server.id()) || name == server.rack();
  };
  for (const std::string& name : names) {
    if (std::ranges::none_of(*servers, [&](const auto& server) { return has(server, name); }))
      return Fail(ErrorCode::kNotFound, fmt::format("there is no chunkserver or rack '{}'", Printable(name)));
  }
  ServerStatuses kept;
  for (pb::ServerStatus& server : *servers) {
    if (std::ranges::any_of(names, [&](const auto& name) { return has(server, name); })) kept.Add(std::move(server));
  }
  servers->Swap(&kept);
  return {};
}

}  // namespace

int RunServers(const Arguments& arguments) {
  ClusterCommand command("servers", "Lists the chunkservers and their disks.");
  std::vector<std::string> names;
  bool all = false;
  command.options().Arguments("SERVER", &names, "List only these servers, or the servers of these racks", false);
  command.options().Flag("all", &all, "List each server and disk, also where there are more than 40 servers");
  if (auto exit = command.Start(arguments)) return *exit;
  Result<ServerStatuses> listed = AllServers(ServersOver(command.metaserver()));
  if (!listed) return command.Fail(Failure::Unreachable(listed.error(), "shoal status"));
  if (!names.empty()) {
    if (Status kept = KeepNamed(names, &*listed); !kept) return command.Fail(kept.error(), "shoal servers");
  }
  NotesById notes;
  auto told = command.metaserver().Call<pb::ChangeServerResponse>(pb::CHANGE_SERVER, pb::ChangeServerRequest());
  if (told) {
    for (const auto& one : told->servers()) notes[one.server()] = one;
  }
  nlohmann::ordered_json servers = nlohmann::ordered_json::array();
  for (const auto& server : *listed) {
    if (!command.json()) break;
    const pb::ServerNotes& said = notes[server.id()];
    nlohmann::ordered_json object = ServerJson(server);
    object["draining"] = said.draining();
    object["rack_label"] = said.rack_label();
    object["class_label"] = said.class_label();
    object["maintenance_until"] = nullptr;
    if (said.maintenance_ns()) object["maintenance_until"] = FormatTime(said.maintenance_ns());
    servers.push_back(std::move(object));
  }
  std::string text = "No chunkserver has registered yet.\n";
  if (!all && names.empty() && !AreFewServers(*listed)) text = SummaryOfServers(*listed, notes);
  else if (!listed->empty()) text = TableOfServers(*listed, notes) + TableOfDisks(NamedDisks(*listed));
  return command.Answer({{"servers", std::move(servers)}}, text);
}

}  // namespace shoal::cli
