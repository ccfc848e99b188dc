// shoal held DIR: shows what only snapshots and the trash still hold, by user and by file.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "client/restore/held_files.h"
#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

using api_internal::HeldFile;

// What snapshots and the trash hold of one file or user, or of all.
struct HeldBytes {
  uint64_t snapshots = 0, trash = 0;

  uint64_t sum() const { return snapshots + trash; }
  nlohmann::ordered_json Json() const { return {{"snapshot_bytes", snapshots}, {"trash_bytes", trash}}; }
};

// The held bytes below a directory, summed up in three ways.
struct HeldReport {
  void Add(const HeldFile& file, uint64_t HeldBytes::*where) {
    if (user && file.uid != *user) return;
    for (HeldBytes* sum : {&all, &by_user[file.uid], &by_path[file.path]}) sum->*where += file.bytes;
  }

  std::optional<uint32_t> user;
  HeldBytes all{};
  std::map<uint32_t, HeldBytes> by_user{};
  std::map<std::string, HeldBytes> by_path{};
};

// Returns a table of the largest entries, and stores the same in the JSON array `list`.
template <typename Key, typename Name>
std::string LargestOf(const std::map<Key, HeldBytes>& sums, const char* title, Name name_of, uint64_t most,
                      nlohmann::ordered_json& list) {
  std::vector<std::pair<Key, HeldBytes>> rows(sums.begin(), sums.end());
  std::ranges::stable_sort(rows, std::greater(), [](const auto& row) { return row.second.sum(); });
  rows.resize(std::min<uint64_t>(rows.size(), most));
  Table table({">snapshots", ">trash", title});
  list = nlohmann::ordered_json::array();
  for (const auto& [key, held] : rows) {
    table.Row({FormatSize(held.snapshots), FormatSize(held.trash), name_of(key)});
    list.push_back(held.Json());
    PutName(list.back(), title, name_of(key));
  }
  return table.empty() ? "" : "\n" + table.Text();
}

}  // namespace

int RunHeld(const Arguments& arguments) {
  AreaCommand run("held", "Shows the data below a directory that only snapshots and the trash still hold.");
  Location dir;
  HeldReport report;
  std::optional<uint64_t> most;
  run.Path("DIR", &dir, kDirHelp);
  run.Value("user", &report.user, ParseUser, "Only the files of this user", "USER");
  run.Value("top", &most, ParseCountLimit, "How many of the largest users and files to list (default: 10)", "N");
  run.options().Epilogue(
      "It compares each snapshot with the next. A removed file that is in both counts for both.\n"
      "For example: shoal held shoal:/home --user ann");
  if (auto exit = run.Start(arguments)) return *exit;
  run.Doing("Comparing");
  const auto in_snapshots = api_internal::FindHeldFiles(api_internal::Shared::Of(run.fs()), dir.path);
  if (!in_snapshots) return run.Fail("compare the snapshots of", dir, in_snapshots.error());
  for (const HeldFile& file : *in_snapshots) report.Add(file, &HeldBytes::snapshots);
  const auto add = [&](const TrashEntry& entry) {
    if (entry.info.type == FileType::kRegular && entry.info.links == 0 && entry.info.allocated_bytes > 0)
      report.Add({entry.path, entry.info.uid, entry.info.allocated_bytes}, &HeldBytes::trash);
    return run.Step();
  };
  if (auto listed = run.fs().ListTrash(dir.path, add); !listed)
    return run.Fail("list the trash of", dir, listed.error());
  nlohmann::ordered_json answer = report.all.Json();
  std::string text = fmt::format("Of {}{}, snapshots hold {} that is no longer in use, and the trash {}.\n",
                                 report.user ? "the files of " + Printable(UserName(*report.user)) + " in " : "",
                                 dir.Shown(), FormatSize(report.all.snapshots), FormatSize(report.all.trash));
  const std::string users = LargestOf(report.by_user, "user", UserName, most.value_or(10), answer["users"]);
  if (report.by_user.size() > 1) text += users;
  text += LargestOf(report.by_path, "path", std::identity(), most.value_or(10), answer["files"]);
  return run.Answer(dir, answer, text);
}

}  // namespace shoal::cli
