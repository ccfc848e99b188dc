// shoal fsck [PATH]: is every file safe?
#include <fmt/format.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/cluster/certainty.h"
#include "common/report/values.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/walk.h"

namespace shoal::cli {
namespace {

constexpr int kExitNotSafe = 4;  // nothing is lost, but copies are missing or misplaced, or it is not known yet
constexpr Duration kReportsArrive = 5s, kFsckAgain = 200ms;  // after the start of a server

// How a state is called for people; several share a line.
const char* Words(int safety) {
  switch (safety) {
    case pb::SAFE: return "safe";
    case pb::ONE_RACK:
    case pb::SHORT_RACK: return "lost if one more rack fails";
    case pb::ONE_SERVER:
    case pb::SHORT_SERVER: return "lost if one more server fails";
    case pb::MISPLACED: return "misplaced";
    case pb::SHORT: return "short of copies";
    case pb::UNAVAILABLE: return "unavailable";
    case pb::LOST: return "lost";
  }
  return "in an unknown state";
}

using Findings = FoundFiles<pb::CheckedFile>;

uint64_t Files(const pb::CheckTotals& totals, int safety) {
  return safety < totals.files_by_safety_size() ? totals.files_by_safety(safety) : 0;
}

uint64_t NotSafe(const pb::CheckTotals& totals) {
  uint64_t n = 0;
  for (int s = pb::MISPLACED; s < totals.files_by_safety_size(); ++s) n += Files(totals, s);
  return n;
}

// In the trash or in snapshots: they have a state, but are not among `files`.
uint64_t HeldFiles(const pb::CheckTotals& totals) {
  uint64_t all = 0;
  for (uint64_t n : totals.files_by_safety()) all += n;
  return all - std::min(all, totals.files());
}

bool AreAllSafe(const pb::FsckResponse& last) {
  return Assess(NotSafe(last.totals()) > 0, last.not_known()) == Assessment::kWell;
}

int ExitOf(const pb::FsckResponse& last) {
  const pb::CheckTotals& totals = last.totals();
  if (Files(totals, pb::LOST) + Files(totals, pb::UNAVAILABLE) > 0) return kExitNo;
  return AreAllSafe(last) ? kExitDone : kExitNotSafe;
}

nlohmann::ordered_json ByState(const google::protobuf::RepeatedField<uint64_t>& counts) {
  nlohmann::ordered_json object;
  for (int s = 0; s < counts.size(); ++s) object[SafetyName(s)] = counts.Get(s);
  return object;
}

nlohmann::ordered_json FileJson(const Target& target, const pb::CheckedFile& file) {
  nlohmann::ordered_json ranges = nlohmann::ordered_json::array(), object;
  for (const auto& range : file.ranges()) {
    ranges.push_back(
        {{"offset_bytes", range.offset()}, {"length_bytes", range.length()}, {"state", SafetyName(range.safety())}});
  }
  PutName(object, "path", JoinPath(target.shown, file.path()));
  object.update({{"inode", file.inode()},
                 {"size_bytes", file.size()},
                 {"state", SafetyName(file.safety())},
                 {"ranges", std::move(ranges)},
                 {"ranges_left_out", file.ranges_left_out()}});
  return object;
}

nlohmann::ordered_json ToJson(const Target& target, const pb::FsckResponse& last, const Findings& findings) {
  const pb::CheckTotals& totals = last.totals();
  nlohmann::ordered_json files = nlohmann::ordered_json::array(), object;
  findings.Each([&](const pb::CheckedFile& file) { files.push_back(FileJson(target, file)); });
  PutName(object, "path", target.shown);
  object.update({{"safe", AreAllSafe(last)},
                 {"complete", last.not_known().empty()},
                 {"files", totals.files()},
                 {"held_files", HeldFiles(totals)},
                 {"directories", totals.directories()},
                 {"others", totals.others()},
                 {"file_bytes", totals.bytes()},
                 {"chunks", totals.chunks()},
                 {"may_count_twice", last.repeats()},
                 {"files_by_state", ByState(totals.files_by_safety())},
                 {"chunks_by_state", ByState(totals.chunks_by_safety())},
                 {"not_safe", std::move(files)},
                 {"not_safe_left_out", NotSafe(totals) - findings.size()}});
  return object;
}

std::string RangesText(const pb::CheckedFile& file) {
  std::string text;
  for (const auto& range : file.ranges()) {
    if (file.safety() >= pb::UNAVAILABLE && range.safety() < pb::UNAVAILABLE) continue;
    text += fmt::format("{}{}-{}", text.empty() ? "" : ", ", range.offset(), range.offset() + range.length() - 1);
  }
  return file.ranges_left_out() ? text + ", ..." : text;
}

std::string ToText(const Target& target, const pb::FsckResponse& last, const Findings& findings) {
  const pb::CheckTotals& totals = last.totals();
  std::string text;
  findings.Each([&](const pb::CheckedFile& file) {
    text += fmt::format("  {:<30} {}  bytes {}\n", Words(file.safety()), Printable(JoinPath(target.shown, file.path())),
                        RangesText(file));
  });
  if (NotSafe(totals) > findings.size())
    text += fmt::format("  and {} more; list all with --list 0\n", NotSafe(totals) - findings.size());
  if (!text.empty()) text = "Not safe:\n" + text + "\n";
  text += fmt::format("{}: {}, {}, {} in {}\n", Printable(target.shown), Count(totals.files(), "file"),
                      totals.directories() == 1 ? "1 directory" : fmt::format("{} directories", totals.directories()),
                      FormatSize(totals.bytes()), Count(totals.chunks(), "chunk"));
  if (HeldFiles(totals) > 0)
    text += fmt::format("and {} in the trash or in snapshots\n", Count(HeldFiles(totals), "earlier file"));
  std::vector<std::pair<std::string, uint64_t>> lines;
  for (int s = 0; s < totals.files_by_safety_size(); ++s) {
    auto same = std::ranges::find(lines, Words(s), &std::pair<std::string, uint64_t>::first);
    if (same == lines.end()) {
      lines.emplace_back(Words(s), Files(totals, s));
    } else {
      same->second += Files(totals, s);
    }
  }
  for (const auto& [words, count] : lines) {
    if (count || words == Words(pb::SAFE) || words == Words(pb::LOST))
      text += fmt::format("  {:<32}{:>10}\n", words, count);
  }
  if (HeldFiles(totals) > 0 && Files(totals, pb::LOST) > 0) {
    text +=
        "A lost file in the trash or in snapshots is listed until you give it up: 'shoal trash empty DIR', or\n"
        "'shoal snapshot delete DIR NAME' for each snapshot that has it. Both delete all else that they hold, too.\n";
  }
  if (!last.not_known().empty()) text += fmt::format("Not all is known yet: {}. Try again later.\n", last.not_known());
  return AreAllSafe(last) ? text + "All files are safe.\n" : text;
}

}  // namespace

int RunFsck(const Arguments& arguments) {
  ClusterCommand command(
      "fsck", "Checks that every file under PATH has all its copies or parts, spread over servers and racks.");
  std::string path;
  uint32_t limit = 20;
  command.options().Argument("PATH", &path, "shoal:/a/b, or a local path under a mount (default: everything)", false);
  command.options().Number(
      "list", &limit,
      "List at most N lost files, and at most N others that are not safe; 0: all. With --json 1000, "
      "unless you say another number");
  command.options().Epilogue(
      "It checks what the metaserver knows of the copies. To read and verify them, run 'shoal scrub'.\nExit status: 0 all files are safe, 1 some are lost or unavailable, 4 none is known to be lost, but some are short of copies or misplaced, or a chunkserver has yet to report its replicas.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (command.json() && !command.options().Given("list")) limit = 1000;
  if (auto exit = command.ConnectFor(path, &ClusterCommand::ConnectEngine)) return *exit;
  Findings findings{limit == 0 ? SIZE_MAX : limit};
  ProgressLine progress(!command.json());
  bool all = !command.target().is_inode && command.target().path.empty();
  auto take = [&](const pb::FsckResponse& part) {
    for (const pb::CheckedFile& file : part.files()) findings.Add(file, file.safety() >= pb::UNAVAILABLE);
    uint64_t seen = part.totals().files() + part.totals().directories() + part.totals().others();
    progress.Show(
        fmt::format("{} checked{}", Count(seen, "inode"),
                    all ? fmt::format(" ({})", FormatPercent(std::min(seen, part.inodes()), part.inodes())) : ""));
  };
  const auto until = std::chrono::steady_clock::now() + kReportsArrive;
  auto last = WalkFsck(command.cluster(), command.target(), take);
  while (last && !last->not_known().empty() && std::chrono::steady_clock::now() < until) {
    std::this_thread::sleep_for(kFsckAgain);
    findings = {findings.limit};
    last = WalkFsck(command.cluster(), command.target(), take);
  }
  progress.Clear();
  if (!last) return command.FailAtTarget(last.error(), "shoal status");
  if (last->repeats()) command.Warn("there are very many hard links or shared chunks: some may be counted twice");
  return command.Answer(ToJson(command.target(), *last, findings), ToText(command.target(), *last, findings),
                        ExitOf(*last));
}

}  // namespace shoal::cli
