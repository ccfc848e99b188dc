#include "metaserver/db/replace_state.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "common/os/durable_mark.h"
#include "common/os/files.h"
#include "metaserver/db/gaps.h"
#include "metaserver/db/metadata_scrubber.h"
#include "metaserver/db/state_db.h"

namespace shoal::meta {
namespace {

constexpr const char* kPartial = "db.restoring";
constexpr const char* kAside = "db.before-restore-";

Status SyncTree(Files& files, const std::string& dir) {
  TRY_ASSIGN(std::vector<std::string> names, files.List(dir));
  for (const std::string& name : names) {
    TRY_ASSIGN(auto file, files.Open(dir + "/" + name, Files::Mode::kRead));
    TRY(file->SyncData());
  }
  return files.SyncDirectory(dir);
}

// Makes the new database `db` number its files above `number`, by creating an empty log with that number. LevelDB
// recovers any log that it finds, even in a new database, and continues from its number (DBImpl::Recover).
Status CountFrom(Files& files, const std::string& db, uint64_t number) {
  TRY(files.CreateDirectory(db));
  TRY(files.Open(fmt::format("{}/{:06}.log", db, number), Files::Mode::kCreate));
  return {};
}

Result<std::string> MoveAside(Files& files, const std::string& dir) {
  TRY_ASSIGN(bool there, files.Exists(dir + "/db"));
  if (!there) return std::string();
  auto now = std::chrono::time_point_cast<std::chrono::seconds>(std::chrono::system_clock::now());
  const std::string name = fmt::format("{}/{}{:%Y%m%dT%H%M%SZ}", dir, kAside, now);
  std::string to = name;
  for (int i = 2;; ++i) {
    TRY_ASSIGN(bool taken, files.Exists(to));
    if (!taken) break;
    to = fmt::format("{}-{}", name, i);
  }
  TRY(files.Rename(dir + "/db", to));
  return to;
}

}  // namespace

Result<std::string> StateThatGoes(Files& files, const std::string& dir) {
  if (HasState(dir, files)) return dir + "/db";
  TRY_ASSIGN(std::vector<std::string> names, files.List(dir));
  std::erase_if(names, [](const std::string& name) { return !name.starts_with(kAside); });
  auto last = std::max_element(names.begin(), names.end());
  return last == names.end() ? std::string() : dir + "/" + *last;
}

Result<std::string> ReplaceState(const StateFiles& state, const std::string& dir,
                                 const std::function<Status(StateDb&)>& fill, uint64_t newest_file) {
  TRY(PrepareState(state, dir, fill, newest_file));
  return SwitchState(*state.files, dir);
}

Status PrepareState(const StateFiles& state, const std::string& dir, const std::function<Status(StateDb&)>& fill,
                    uint64_t newest_file) {
  Files& files = *state.files;
  const std::string partial = dir + "/" + kPartial;
  TRY(RemoveTree(files, partial));
  if (newest_file != 0) {
    TRY(CountFrom(files, partial, newest_file));
  }
  Status written;
  {
    TRY_ASSIGN(auto fresh, StateDb::Open(partial, StateDb::Mode::kNew, state));
    written = fill(*fresh);
  }
  if (written) written = SyncTree(files, partial);
  if (!written) (void)RemoveTree(files, partial);
  return written;
}

Result<std::string> SwitchState(Files& files, const std::string& dir) {
  // These files describe the old database, so delete them before switching to the new one.
  for (const char* name : {kScrubFile, kDurableFile, kGapsFile}) {
    TRY_ASSIGN(const bool there, files.Exists(dir + "/" + name));
    if (!there) continue;
    TRY(files.Unlink(dir + "/" + name));
    TRY(files.SyncDirectory(dir));
  }
  TRY_ASSIGN(std::string moved_to, MoveAside(files, dir));
  TRY(files.Rename(dir + "/" + kPartial, dir + "/db"));
  TRY(files.SyncDirectory(dir));
  return moved_to;
}

}  // namespace shoal::meta
