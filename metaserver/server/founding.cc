#include "metaserver/server/founding.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <filesystem>
#include <regex>
#include <sstream>

#include "common/base/printable.h"
#include "metaserver/db/state_db.h"

namespace shoal::meta {
namespace {

constexpr const char* kFoundingName = ".founding";
constexpr std::array<std::string_view, 5> kStateWords = {"settled", "init", "adopt", "unconfirmed", "contested"};

// Returns whether `name` is one of the entries that a metaserver creates in its data directory, other than `lock` and
// names that begin with a dot. See docs/internals/formats.md.
bool IsOfMetaserver(const std::string& name) {
  static const std::regex kNames(
      R"(db(\.(check|restoring|other|before-restore-.+))?|standby|events(\.chunks)?(\.old)?|events\.history(\.new)?|)"
      R"(check\.[a-z]+(\.new)?|check-(restore|[0-9A-Za-z]{6}))");
  return std::regex_match(name, kNames);
}

}  // namespace

Founding LoadFounding(Files& files, const std::string& data) {
  std::istringstream lines(ReadSmallFile(files, data + "/" + kFoundingName).value_or(""));
  Founding founding;
  std::string word;
  for (std::string* line : {&word, &founding.cluster, &founding.why}) std::getline(lines, *line);
  const auto* found = std::ranges::find(kStateWords, word);
  if (found == kStateWords.end()) return {};
  founding.state = static_cast<Founding::State>(found - kStateWords.begin());
  return founding;
}

Status SaveFounding(Files& files, const std::string& data, const Founding& founding) {
  if (founding.state != Founding::State::kSettled) {
    TRY(MakeDirectories(files, data));
    const std::string_view word = kStateWords.at(static_cast<size_t>(founding.state));
    return ReplaceFile(files, data, kFoundingName, fmt::format("{}\n{}\n{}\n", word, founding.cluster, founding.why));
  }
  const std::string path = data + "/" + kFoundingName;
  TRY_ASSIGN(const bool there, files.Exists(path));
  if (!there) return {};
  TRY(files.Unlink(path));
  return files.SyncDirectory(data);
}

bool FoundingIsOlderThan(const std::string& data, const std::string& path) {
  std::error_code missing;  // a missing file counts as having the earliest time
  return std::filesystem::last_write_time(data + "/" + kFoundingName, missing) <
         std::filesystem::last_write_time(path, missing);
}

Status ExpectNothingForeign(Files& files, const std::string& data) {
  TRY_ASSIGN(const std::vector<std::string> names, files.List(data));
  for (const std::string& name : names) {
    if (IsOfMetaserver(name) || name == "lock" || name == "lost+found" || name.starts_with('.')) continue;
    return Fail(ErrorCode::kNotEmpty, fmt::format("{} contains \"{}\", which is not a metaserver's, so nothing was "
                                                  "changed: name the right directory, or move that elsewhere",
                                                  data, Printable(name)));
  }
  return {};
}

Result<std::string> SetAside(Files& files, const std::string& data) {
  TRY(ExpectNothingForeign(files, data));
  TRY_ASSIGN(std::vector<std::string> names, files.List(data));
  std::erase_if(names, std::not_fn(IsOfMetaserver));
  if (names.empty()) return std::string();
  TRY_ASSIGN(const auto lock, LockStateDirectory(data, files));
  // Also lock the `standby` subdirectory, because a standby that is still copying the metadata holds only that lock.
  std::unique_ptr<DiskFile> member_lock;
  if (std::ranges::count(names, "standby") > 0) {
    TRY_ASSIGN(member_lock, LockStateDirectory(data + "/standby", files));
  }
  const std::string base =
      fmt::format("{}/{}{:%Y%m%dT%H%M%SZ}", data, kSetAsidePrefix, fmt::gmtime(std::time(nullptr)));
  std::string folder = base;
  for (int number = 2; files.Exists(folder).value_or(false); ++number) folder = fmt::format("{}-{}", base, number);
  TRY(MakeDirectories(files, folder));
  for (const std::string& name : names) {
    TRY(files.Rename(fmt::format("{}/{}", data, name), fmt::format("{}/{}", folder, name)));
  }
  TRY(files.SyncDirectory(folder));
  TRY(files.SyncDirectory(data));
  TRY(SaveFounding(files, data, {}));
  return folder;
}

}  // namespace shoal::meta
