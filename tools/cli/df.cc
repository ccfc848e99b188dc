// shoal df: space, as a writer of the file system sees it.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/base/limits.h"
#include "common/erasure/shape.h"
#include "common/proto/events.pb.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_list.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/flush_mounts.h"
#include "tools/cli/replicas/run.h"

namespace shoal::cli {
namespace {

// Counts `space` at the target's number of copies, and gives the quotas over it.
Result<std::vector<QuotaRow>> SpaceAt(Cluster& cluster, MetaConnection& metaserver, Target target,
                                      client::FsStat* space) {
  const client::Cred cred = Cluster::Self();
  const auto find = [&] { return cluster.Run(cluster.engine().StatPath(cred, target.path, target.inode, 0, 1)); };
  auto there = metaserver.Call<pb::SetCopiesResponse>(pb::SET_COPIES, CopiesRequestOf(target));
  if (const size_t snapshots = ("/" + target.path + "/").rfind("/.snapshots/");
      !there && snapshots != std::string::npos) {
    TRY(find());
    target.path.resize(snapshots ? snapshots - 1 : 0);
    there = metaserver.Call<pb::SetCopiesResponse>(pb::SET_COPIES, CopiesRequestOf(target));
  }
  if (!there) return Fail(there.error());
  space->capacity_bytes = there->capacity_bytes();
  space->free_bytes = there->free_bytes();
  space->copies = there->copies();
  const auto found = find();
  if (!found && found.error().code == ErrorCode::kAccessDenied) return std::vector<QuotaRow>();
  if (!found) return Fail(found.error());
  TRY_ASSIGN(const AreaList areas, ListAreas(cluster, InodeId(found->attr().inode()), false));
  return QuotaRows(areas);
}

// `free`: in the cluster. Each quota leaves at most what those above it leave.
void AddQuotas(const std::vector<QuotaRow>& quotas, uint64_t free, Table& table, nlohmann::ordered_json& answer) {
  for (auto quota = quotas.rbegin(); quota != quotas.rend(); ++quota) {
    const bool limited = quota->max_bytes != kNoLimit;
    const std::string name = "quota of " + quota->directory, size = limited ? FormatSize(quota->max_bytes) : "-";
    free = std::min(free, quota->FreeBytes());
    if (quota->counting) {
      table.Row({name, size, "still counting"});
      continue;
    }
    table.Row(
        {name, size, FormatSize(quota->bytes), FormatSize(free),
         FormatPercent(quota->bytes, limited ? quota->max_bytes : 0),
         std::to_string(quota->files) + (quota->max_files == kNoLimit ? "" : fmt::format(" of {}", quota->max_files))});
  }
  answer["available_bytes"] = free;
  answer["quotas"] = nlohmann::ordered_json::array();
  for (const QuotaRow& quota : quotas) answer["quotas"].push_back(quota.Json());
}

// What fits once it is cold, by the target's policy. Only holders of the cluster key learn that.
void AddColdSpace(Cluster& cluster, const Target& target, std::string& text, nlohmann::ordered_json& answer) {
  const client::Cred cred = Cluster::Self();
  const auto found = cluster.Run(cluster.engine().StatPath(cred, target.path, target.inode, 0, 1));
  if (!found || !found->has_cold()) return;
  const pb::ColdSpace& cold = found->cold();
  const Shape shape{cold.k(), cold.m()};
  answer["cold"] = {{"code", shape ? nlohmann::ordered_json(shape.ToString()) : nlohmann::ordered_json()},
                    {"capacity_bytes", cold.capacity_bytes()},
                    {"free_bytes", cold.free_bytes()}};
  text +=
      fmt::format("For cold data, stored as {}, the size is {} with {} free.\n", shape ? shape.ToString() : "copies",
                  FormatSize(cold.capacity_bytes()), FormatSize(cold.free_bytes()));
}

void AddKeptData(const AreaList& areas, std::string& text, nlohmann::ordered_json& answer) {
  uint64_t names = 0, trash_bytes = 0, snapshots = 0, snapshot_bytes = 0;
  for (const pb::AreaInfo& area : areas) {
    names += area.record().trash().names();
    trash_bytes += area.record().trash().bytes();
    snapshots += area.snapshots();
    snapshot_bytes += area.snapshot_bytes();
  }
  answer.update({{"trash_names", names},
                 {"trash_bytes", trash_bytes},
                 {"snapshots", snapshots},
                 {"snapshot_bytes", snapshot_bytes}});
  if (names) text += fmt::format("The cluster's trash holds {} ({}).\n", FormatSize(trash_bytes), Count(names, "name"));
  if (snapshots) {
    text += fmt::format("The cluster's snapshots hold {} that was since replaced or removed ({}).\n",
                        FormatSize(snapshot_bytes), Count(snapshots, "snapshot"));
  }
}

void AddHeldData(const pb::Overview& overview, uint32_t copies, std::string& text, nlohmann::ordered_json& answer) {
  const uint64_t bytes = overview.cluster_backup().held_bytes() / std::max(copies, 1u);
  answer["backup_bytes"] = bytes;
  if (bytes == 0) return;
  text += fmt::format("{} of the free space holds deleted files until the next backup of the metadata.\n",
                      FormatSize(bytes));
}

}  // namespace

int RunDf(const Arguments& arguments) {
  ClusterCommand command(
      "df", "Shows used and free space, counted at the file system's number of copies, or at that of PATH.");
  std::string path;
  command.options().Argument("PATH", &path, "shoal:/a/b, or a local path under a mount", false);
  command.options().Epilogue(
      "It also shows the quotas over PATH, the space for cold data under its policy, and what trash, snapshots and the metadata's backup hold in the whole cluster.");
  if (auto exit = command.Parse(arguments)) return *exit;
  const bool has_path = !path.empty();
  if (auto exit = has_path ? command.Resolve(path) : std::nullopt) return *exit;
  auto cluster = Cluster::Connect(command.settings(), "df", true);
  if (!cluster) return command.Fail(cluster.error());
  if (has_path) FlushMounts(command, command.settings(), path);
  client::Cred cred = Cluster::Self();
  auto fs = (*cluster)->Run((*cluster)->engine().StatFs(cred));
  if (!fs) return command.Fail(fs.error(), "shoal status");
  std::vector<QuotaRow> quotas;
  if (has_path) {
    if (auto exit = command.Connect()) return *exit;
    auto there = SpaceAt(**cluster, command.metaserver(), command.target(), &*fs);
    if (!there) return command.Fail(Error{there.error().code, path + ": " + ToString(there.error())}, "shoal status");
    quotas = std::move(*there);
  }
  uint64_t used = fs->capacity_bytes - std::min(fs->capacity_bytes, fs->free_bytes);
  Table table({"file system", ">size", ">used", ">free", ">use", ">files", ">copies"});
  table.Row({"shoal", FormatSize(fs->capacity_bytes), FormatSize(used), FormatSize(fs->free_bytes),
             FormatPercent(used, fs->capacity_bytes), fmt::format("{}", fs->inodes - fs->free_inodes),
             fmt::format("{}", fs->copies)});
  nlohmann::ordered_json answer{{"capacity_bytes", fs->capacity_bytes},
                                {"used_bytes", used},
                                {"free_bytes", fs->free_bytes},
                                {"inodes", fs->inodes - fs->free_inodes},
                                {"copies", fs->copies}};
  if (has_path) AddQuotas(quotas, fs->free_bytes, table, answer);
  std::string text = table.Text();
  if (command.settings().LoadClusterKey()) {
    AddColdSpace(**cluster, command.target(), text, answer);
    const Result<AreaList> areas = ListAreas(**cluster, InodeId(), false);
    if (!areas) return command.Fail(areas.error(), "shoal status");
    AddKeptData(*areas, text, answer);
    if (auto exit = has_path ? std::nullopt : command.Connect()) return *exit;
    if (const auto top = AskOverview(command.metaserver())) AddHeldData(top->overview(), fs->copies, text, answer);
  }
  return command.Answer(std::move(answer), text);
}

}  // namespace shoal::cli
