// shoal stat PATH: attributes, chunks, and where their copies are.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/base/limits.h"
#include "common/base/printable.h"
#include "common/base/test_cap.h"
#include "common/cluster/states.h"
#include "common/erasure/shape.h"
#include "common/proto/check.pb.h"
#include "common/proto/meta.pb.h"
#include "common/proto/record.pb.h"
#include "common/report/policy.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/flush_mounts.h"

namespace shoal::cli {
namespace {

const uint32_t kChunksAtOnce = TestCap<uint32_t>(64);

// Everything that StatPath tells, over as many calls as it takes.
Result<pb::StatPathResponse> Ask(Cluster& cluster, const Target& target) {
  client::Cred cred = Cluster::Self();
  pb::StatPathResponse all;
  uint64_t first = 0;
  for (;;) {
    auto part = cluster.Run(cluster.engine().StatPath(
        cred, target.is_inode ? "" : target.path, target.is_inode ? target.inode : InodeId{}, first, kChunksAtOnce));
    if (!part) return Fail(part.error());
    *all.mutable_attr() = part->attr();
    if (first == 0) all.set_policy(part->policy());
    if (all.not_known().empty()) all.set_not_known(part->not_known());
    if (part->has_opener_count()) all.set_opener_count(part->opener_count());
    all.mutable_openers()->MergeFrom(part->openers());
    all.mutable_extents()->MergeFrom(part->extents());
    all.mutable_health()->MergeFrom(part->health());
    if (!part->more() || part->extents().empty()) return all;
    first = part->extents(part->extents_size() - 1).index() + 1;
  }
}

// The word of its ReplicaCondition; without one, only whether it is live.
std::string StateOf(const pb::Replica& replica, const pb::ChunkHealth& health) {
  for (const auto& r : health.replicas()) {
    if (r.instance() == replica.instance()) return r.state();
  }
  return WordOf(replica.live() ? ReplicaCondition::kLive : ReplicaCondition::kAway);
}

std::string StateOf(const pb::Extent& extent, const pb::ChunkHealth& health) {
  if (!extent.written()) return "allocated";
  return health.replicas().empty() && !extent.has_coding() ? "written" : SafetyName(health.safety());
}

nlohmann::ordered_json PiecesJson(const google::protobuf::RepeatedPtrField<pb::Replica>& pieces,
                                  const pb::ChunkHealth& health) {
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const auto& replica : pieces) {
    all.push_back({{"server", replica.server()},
                   {"name", replica.name()},
                   {"address", replica.address()},
                   {"live", replica.live()},
                   {"state", StateOf(replica, health)},
                   {"instance", replica.instance()}});
    if (replica.part()) all.back()["part"] = replica.part();
  }
  return all;
}

nlohmann::ordered_json ChunkJson(const pb::Extent& extent, const pb::ChunkHealth& health) {
  nlohmann::ordered_json code;
  if (extent.has_coding()) code = Shape::Of(extent.coding()).ToString();
  return {{"index", extent.index()},          {"offset_bytes", extent.index() * kChunkSize},
          {"chunk", extent.chunk()},          {"chunk_hex", fmt::format("{:016x}", extent.chunk())},
          {"version", extent.version()},      {"written", extent.written()},
          {"state", StateOf(extent, health)}, {"replicas", PiecesJson(extent.replicas(), health)},
          {"code", std::move(code)},          {"parts", PiecesJson(extent.parts(), health)}};
}

std::string PieceText(const pb::Replica& piece, const pb::ChunkHealth& health) {
  const std::string state = StateOf(piece, health);
  return (piece.name().empty() ? fmt::format("server {}", piece.server()) : piece.name()) +
         (FromWord<ReplicaCondition>(state) == ReplicaCondition::kLive ? "" : " (" + state + ")");
}

std::string PiecesText(const pb::Extent& extent, const pb::ChunkHealth& health) {
  const Shape shape = Shape::Of(extent.coding());
  std::vector<std::string> pieces;
  for (const auto& replica : extent.replicas()) pieces.push_back(PieceText(replica, health));
  for (uint32_t number = 1; number <= shape.parts(); ++number) {
    const auto part = std::ranges::find(extent.parts(), number, &pb::Replica::part);
    pieces.push_back(part == extent.parts().end() ? "(missing)" : PieceText(*part, health));
  }
  return fmt::format("{}{}", shape ? shape.ToString() + ": " : "", fmt::join(pieces, ", "));
}

std::optional<pb::PolicyRecord> PolicyInStat(const pb::StatPathResponse& stat) {
  pb::PolicyRecord policy;
  if (stat.policy().empty() || !policy.ParseFromString(stat.policy())) return std::nullopt;
  return policy;
}

const pb::ChunkHealth& HealthOf(const pb::StatPathResponse& stat, int i) {
  return i < stat.health_size() ? stat.health(i) : pb::ChunkHealth::default_instance();
}

nlohmann::ordered_json OpenersJson(const pb::StatPathResponse& stat) {
  nlohmann::ordered_json openers = nlohmann::ordered_json::array();
  for (const pb::Opener& one : stat.openers())
    openers.push_back({{"session", one.session()}, {"name", one.name()}, {"host", one.host()}, {"opens", one.opens()}});
  return openers;
}

std::string OpenersText(const pb::StatPathResponse& stat) {
  std::string text = stat.openers().empty() ? "  not open\n" : "";
  for (const pb::Opener& one : stat.openers()) {
    text += fmt::format("  open {} on {} by session {:x}: {}\n", one.opens() == 1 ? "once" : Count(one.opens(), "time"),
                        Printable(one.host()), one.session(), Printable(one.name()));
  }
  const uint64_t more = stat.opener_count() - static_cast<uint64_t>(stat.openers_size());
  return more ? text + fmt::format("  and by {}\n", Count(more, "more client")) : text;
}

nlohmann::ordered_json ToJson(const Target& target, const pb::StatPathResponse& stat) {
  const pb::Attr& a = stat.attr();
  nlohmann::ordered_json chunks = nlohmann::ordered_json::array(), object;
  for (int i = 0; i < stat.extents_size(); ++i) chunks.push_back(ChunkJson(stat.extents(i), HealthOf(stat, i)));
  const auto policy = PolicyInStat(stat);
  PutName(object, "path", target.shown);
  object.update({{"inode", a.inode()},
                 {"type", FileTypeName(a.mode())},
                 {"mode", fmt::format("{:04o}", a.mode() & 07777)},
                 {"uid", a.uid()},
                 {"gid", a.gid()},
                 {"links", a.nlink()},
                 {"size_bytes", a.size()},
                 {"allocated_bytes", a.allocated_bytes()},
                 {"accessed", FormatTime(a.atime_ns())},
                 {"modified", FormatTime(a.mtime_ns())},
                 {"changed", FormatTime(a.ctime_ns())},
                 {"born", FormatTime(a.btime_ns())},
                 {"change_counter", a.change()},
                 {"copies", a.copies()},
                 {"policy", policy ? PolicyJson(*policy) : nlohmann::ordered_json()},
                 {"chunk_size_bytes", kChunkSize},
                 {"chunks", std::move(chunks)},
                 {"open_by", OpenersJson(stat)}});
  return object;
}

std::string ToText(const Target& target, const pb::StatPathResponse& stat) {
  const pb::Attr& a = stat.attr();
  std::string text = fmt::format("{}: {}, inode {:#x}\n", Printable(target.shown), FileTypeName(a.mode()), a.inode());
  text +=
      fmt::format("  size {} ({} bytes), {} allocated, {} wanted\n", FormatSize(a.size()), a.size(),
                  FormatSize(a.allocated_bytes()), a.copies() == 1 ? "1 copy" : fmt::format("{} copies", a.copies()));
  if (const auto policy = PolicyInStat(stat)) text += "  policy: " + PolicyText(*policy) + "\n";
  text += fmt::format("  mode {:04o}, owner {}:{}, {}\n", a.mode() & 07777, a.uid(), a.gid(), Count(a.nlink(), "link"));
  text += fmt::format("  modified {}\n", FormatTime(a.mtime_ns()));
  text += OpenersText(stat);
  if (stat.extents().empty()) return text;
  const bool coded = std::ranges::any_of(stat.extents(), &pb::Extent::has_coding);
  Table table({">index", "chunk", ">version", "state",
               coded ? "copies, or parts in order (parity last)" : "copies (first is the head of the chain)"});
  for (int i = 0; i < stat.extents_size(); ++i) {
    const pb::Extent& extent = stat.extents(i);
    table.Row({fmt::format("{}", extent.index()), fmt::format("{:016x}", extent.chunk()),
               fmt::format("{}", extent.version()), StateOf(extent, HealthOf(stat, i)),
               PiecesText(extent, HealthOf(stat, i))});
  }
  return text + "\n" + table.Text("  ");
}

}  // namespace

int RunStat(const Arguments& arguments) {
  ClusterCommand command(
      "stat",
      "Shows a file's attributes and policy, who has it open, its chunks, and where their copies or parts are.");
  std::string path;
  command.options().Argument("PATH", &path, "shoal:/a/b, or a local path under a mount", true);
  command.options().Epilogue(
      "Data that other machines still buffer, and files that were just opened, may take a second to show.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (auto exit = command.Resolve(path)) return *exit;
  if (auto exit = command.ConnectEngine()) return *exit;
  FlushMounts(command, command.settings(), path);
  auto stat = Ask(command.cluster(), command.target());
  if (!stat) {
    Error error = stat.error();
    error.message = path + ": " + ToString(error);
    return command.Fail(error.code == ErrorCode::kNotFound ? BadPath(error) : Failure::Of(error));
  }
  if (!stat->not_known().empty()) command.Warn("copies may be missing that are shown here: " + stat->not_known());
  return command.Answer(ToJson(command.target(), *stat), ToText(command.target(), *stat));
}

}  // namespace shoal::cli
