#include "metaserver/db/log_check.h"

#include <fmt/format.h>
#include <leveldb/db.h>

#include <algorithm>
#include <charconv>
#include <vector>

#include "common/base/log.h"
#include "common/os/files.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/advice.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/log_reader.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/state_db.h"

namespace shoal::meta {
namespace {

// Truncates the file to `keep` bytes, after saving the rest in `path`.cut.
Status CutFile(Files& files, const std::string& path, size_t keep) {
  TRY_ASSIGN(const std::string whole, ReadSmallFile(files, path, SIZE_MAX));
  const std::string_view bytes = std::string_view(whole).substr(keep);
  const std::string kept = path + ".cut";
  if (Status gone = files.Unlink(kept); !gone && gone.error().code != ErrorCode::kNotFound) return gone;
  TRY_ASSIGN(auto copy, files.Open(kept, Files::Mode::kCreate));
  TRY(copy->Write(0, {reinterpret_cast<const uint8_t*>(bytes.data()), bytes.size()}));
  TRY(copy->SyncData());
  TRY_ASSIGN(auto file, files.Open(path, Files::Mode::kReadWrite));
  TRY(file->Truncate(keep));
  return file->SyncData();
}

struct LogFile {
  uint64_t number = 0;
  std::string path;
};

Result<std::vector<LogFile>> FindLogs(Files& files, const std::string& dir) {
  std::vector<LogFile> logs;
  TRY_ASSIGN(std::vector<std::string> names, files.List(dir));
  for (const std::string& name : names) {
    uint64_t number = 0;
    auto [end, bad] = std::from_chars(name.data(), name.data() + name.size(), number);
    if (bad != std::errc() || std::string_view(end) != ".log") continue;  // not a LevelDB log
    logs.push_back({number, dir + "/" + name});
  }
  std::sort(logs.begin(), logs.end(), [](const LogFile& a, const LogFile& b) { return a.number < b.number; });
  return logs;
}

Error Damaged(const std::string& path, const std::string& what) {
  return Error{ErrorCode::kCorrupt, fmt::format("the metadata log {} is damaged ({}) in a part that was durable; {}",
                                                path, what, HowToRestore(path.substr(0, path.rfind('/'))))};
}

// Reads LevelDB's manifest, and cuts off its last record if that is damaged. Returns an empty Manifest if it is missing
// or damaged elsewhere; that is reported by CheckFiles or by LevelDB.
Result<Manifest> CheckManifest(Files& files, const std::string& dir) {
  Result<std::string> path = CurrentManifest(files, dir);
  Result<Manifest> manifest = path ? ReadManifest(files, *path) : Fail(path.error());
  if (!manifest) {
    const bool disk = manifest.error().code != ErrorCode::kNotFound && manifest.error().code != ErrorCode::kCorrupt;
    return disk ? manifest : Manifest();  // CheckFiles or LevelDB reports a missing or corrupt manifest
  }
  if (!manifest->damaged_at) return manifest;
  if (!manifest->only_its_end) return Manifest();
  LogWarning("the end of {} is damaged from byte {} on, as after a power failure: moved it to {}.cut", *path,
             *manifest->damaged_at, *path);
  TRY(CutFile(files, *path, *manifest->damaged_at));
  return manifest;
}

// Checks that the first sequence number of the oldest live log fits the manifest. LevelDB would replay any log that has
// the right name, even an older one or another database's.
Status CheckBeginning(const Manifest& manifest, const LogFile& log, std::string_view bytes) {
  LogReader reader(bytes);
  LogRecord first;
  if (log.number != manifest.first_log || !reader.Next(&first) || reader.damaged()) return {};
  const uint64_t next = manifest.last_sequence + 1;
  if (manifest.log_was_empty ? first.sequence == next : first.sequence <= next) return {};
  return Fail(ErrorCode::kCorrupt,
              fmt::format("the metadata log {} does not belong to {}: put the right files back, or {}", log.path,
                          manifest.path, HowToRestore(log.path.substr(0, log.path.rfind('/')))));
}

// Returns the last transaction in LevelDB's tables, ignoring its logs. Opens a temporary copy of the database to read
// it.
Result<uint64_t> TxnOfTables(const std::string& dir, StateFiles files) {
  TRY_ASSIGN(bool there, files.files->Exists(dir + "/CURRENT"));
  if (!there) return 0;
  const std::string scratch = dir + ".check";
  TRY(RemoveTree(*files.files, scratch));
  TRY(files.files->CreateDirectory(scratch));
  pb::CommitRecord commit;
  {
    TRY_ASSIGN(auto tables, StateDb::OpenCopy(dir, scratch, files, StateDb::Part::kTables));
    if (!DbReader{tables->db()}.Find(CommitKey(), &commit))
      return Fail(ErrorCode::kCorrupt, dir + " has no readable commit record; " + HowToRestore(dir));
  }
  TRY(RemoveTree(*files.files, scratch));
  return commit.txn();
}

}  // namespace

Status CheckLogs(const std::string& dir, StateFiles state) {
  Files& files = *state.files;
  TRY_ASSIGN(bool there, files.Exists(dir));
  if (!there) return {};
  TRY_ASSIGN(const Manifest manifest, CheckManifest(files, dir));
  TRY_ASSIGN(std::vector<LogFile> logs, FindLogs(files, dir));
  // Ignore the logs whose contents the manifest says are already in tables, even if their files have reappeared.
  std::erase_if(logs, [&](const LogFile& log) { return log.number < manifest.first_log; });
  uint64_t last = 0;  // transaction of the last good record
  const LogFile* bad = nullptr;
  size_t keep = 0;
  for (const LogFile& log : logs) {
    TRY_ASSIGN(std::string bytes, ReadSmallFile(files, log.path, SIZE_MAX));
    // A log is synced before the next one is written to. So if a later log has data, the damage is in a durable part.
    if (bad && !bytes.empty()) return Fail(Damaged(bad->path, fmt::format("at byte {}", keep)));
    TRY(CheckBeginning(manifest, log, bytes));
    LogReader reader(bytes);
    LogRecord record;
    while (reader.Next(&record)) {
      if (reader.damaged()) {
        // Records after the damage matter only as evidence: fail if one shows that a lost transaction was durable. If
        // no good record came before the damage, take the last surviving transaction from the tables.
        if (record.durable > last && last == 0) {
          TRY_ASSIGN(last, TxnOfTables(dir, state));
        }
        if (record.durable > last) return Fail(Damaged(log.path, fmt::format("at byte {}", reader.damaged_at())));
        continue;
      }
      // Transaction numbers must be consecutive, except that a metaserver start skips some. The first record after such
      // a gap names its predecessor in `previous`.
      const bool follows = record.first_txn == last + 1 || (record.previous != 0 && record.previous == last);
      if (last != 0 && record.first_txn != 0 && !follows) {
        return Fail(Damaged(log.path, fmt::format("transaction {} follows {}", record.first_txn, last)));
      }
      if (record.last_txn != 0) last = record.last_txn;
    }
    if (reader.damaged() && !bad) {
      bad = &log;
      keep = reader.damaged_at();
    }
  }
  if (!bad) return {};
  LogWarning(
      "the end of the metadata log {} is damaged from byte {} on, as after a power failure: moved it to {}.cut; nothing in it was durable. The last transaction is {}",
      bad->path, keep, bad->path, last);
  return CutFile(files, bad->path, keep);
}

}  // namespace shoal::meta
