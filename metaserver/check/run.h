// CheckRun: what the invariants of the metadata share while one state is checked.
#pragma once

#include <leveldb/db.h>

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/base/test_cap.h"
#include "common/proto/admin.pb.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/cursor.h"

namespace shoal::meta {

// A change that mends a record: gets what stands there now (empty: nothing), says what shall stand there (empty:
// nothing). Without a function, a record that has no fields is put there.
using Mend = std::function<std::string(const std::string& value)>;

// How far a check has come; written by its threads, read by any.
struct CheckProgress {
  std::atomic<uint64_t> records{0};
  std::atomic<uint64_t> estimated{0};
  std::atomic<const char*> phase{"starting"};
  std::atomic<bool> stop{false};
};

// What a check found, and what it counted. A plain value.
struct CheckResult {
  struct Mending {
    Key key;
    Mend mend;
  };
  uint64_t problems = 0;
  std::vector<pb::MetaFinding> findings;  // the first ones
  std::vector<Mending> mends;
  std::string cluster_uuid;
  uint32_t incarnation = 0;
  uint64_t txn = 0;
  uint64_t inodes = 0, names = 0, chunks = 0, replicas = 0;
};

// How the passes over all inodes or chunks are shared out. The result does not depend on it. A plain value.
struct CheckSplit {
  size_t threads = 1;
  size_t records = TestCap<size_t>(50'000);  // in one part
};

// The keys from `first` to before `end`; an empty one is no bound. A plain value.
struct CheckPart {
  Key first, end;
  ScanRange In(const ScanRange& all) const { return {first.empty() ? all.first : first, end.empty() ? all.end : end}; }
  // The keys of this kind that begin with the same numbers.
  ScanRange Of(KeyKind kind) const {
    const auto same = [kind](const Key& key) { return key.empty() ? key : Key(kind, key.number(0)); };
    return CheckPart{same(first), same(end)}.In(kind);
  }
};

// What refers to a chunk or an inode that counts it.
enum class Use : uint64_t { kLiveExtent, kPastExtent, kRemovedName };

// One check of one state. Reads through a snapshot; what has to be sorted in another order goes through a LevelDB in a
// scratch directory, so that memory is bounded. Owner: CheckState; one thread, but see InParts.
class CheckRun {
 public:
  CheckRun(leveldb::DB* db, const leveldb::Snapshot* snapshot, leveldb::DB* scratch, CheckProgress& progress)
      : db_(db), snapshot_(snapshot), scratch_(scratch), progress_(progress) {}

  // Cuts the range into parts, and calls `check` for several at once, each time with a copy of this run. What the
  // copies find and count is added here, in the order of the keys. Errors: the first of `check`.
  Status InParts(const ScanRange& range, FunctionRef<Status(CheckRun& run, const CheckPart& part)> check);

  // Null: there is none. One that can't be parsed counts as none, as it does for cursors: CheckRecords reports it, so
  // the other invariants ask only for read_status().
  template <typename T>
  Result<std::optional<T>> Get(const Key& key) {
    TRY_ASSIGN(const auto value, (DbReader{db_, snapshot_}.FindBytes(key)));
    T record;
    if (!value || !record.ParseFromString(*value)) return std::nullopt;
    return record;
  }

  // One more problem. `check`: the name of the invariant; `next`: what to do about it.
  void Problem(const char* check, const Key& where, std::string what, const char* next);
  // One that is mended by a change of the record there.
  void Mendable(const char* check, const Key& where, std::string what, const Key& key, Mend mend);
  // One that is mended by deleting the record there.
  void Deletable(const char* check, const Key& key, std::string what);
  // A mend that sets a field.
  template <typename T>
  static Mend Edit(std::function<void(T&)> edit) {
    return [edit = std::move(edit)](const std::string& value) {
      T record;
      if (!record.ParseFromString(value)) return value;
      edit(record);
      return record.SerializeAsString();
    };
  }

  // A count in the record there that differs from the records that it counts. Not mended while some are missing.
  template <typename T>
  void Recount(const char* check, const Key& key, std::string what, std::function<void(T&)> edit) {
    if (incomplete) Problem(check, key, std::move(what), "see to the missing or damaged records first");
    else Mendable(check, key, std::move(what), key, Edit<T>(std::move(edit)));
  }
  // A problem, once, unless the cluster record names the feature.
  void NeedFeature(const char* feature, const Key& where);

  // Counts a record that was looked at; kCancelled when the check shall end.
  Status Step() {
    progress_.records.fetch_add(1, std::memory_order_relaxed);
    if (progress_.stop.load(std::memory_order_relaxed)) return Fail(ErrorCode::kCancelled, "the check was stopped");
    return {};
  }
  void Phase(const char* name) { progress_.phase.store(name); }

  // For SortedNames.
  Status AddName(InodeId inode, InodeId parent, uint64_t cookie, uint32_t type);
  // The keys have the numbers inode, parent and cookie; the records have the type.
  RecordCursor<pb::DentryRecord> SortedNames(const CheckPart& part) const;
  // For UseCounts.
  Status AddUse(Use use, uint64_t id);

  DbReader reader() const { return {.db = db_, .snapshot = snapshot_, .fill_cache = false}; }  // for cursors
  DbReader scratch() const { return {scratch_}; }

  // The head records, read before the invariants.
  pb::ClusterRecord cluster;
  pb::LifeRecord life;
  pb::IdRanges ids;
  pb::CommitRecord commit;
  uint32_t hash_bits = 55;
  CheckSplit split;
  // Why a part can't be read. The other invariants would take it for missing, and mend what follows from that.
  std::string unreadable;
  bool incomplete = false;  // a record can't be parsed, or past records are not as they are listed
  // Read by CheckAreas.
  std::map<uint64_t, pb::AreaRecord> areas;
  std::map<uint64_t, pb::SnapshotRecord> snapshots;
  uint64_t last_snapshot = 0;
  std::set<uint64_t> policies;  // read by CheckPolicies
  std::set<uint32_t> servers;   // that CheckChunks has found
  // Counted on the way.
  bool saw_trash = false;  // in an inode
  int64_t inodes = 0, file_bytes = 0, chunks = 0;
  CheckResult result;

 private:
  // Of a run and its copies.
  struct Shared {
    std::atomic<uint64_t> uses{0};
    std::mutex mutex;  // guards needed_features
    std::set<std::string> needed_features;
  };
  class Parts;
  void Add(CheckRun& part);
  Status WriteScratch();
  pb::MetaFinding* Note(const char* check, const Key& where, std::string what);
  Status PutScratch(const Key& key, const std::string& value);
  leveldb::DB* db_;
  const leveldb::Snapshot* snapshot_;
  leveldb::DB* scratch_;
  CheckProgress& progress_;
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
  leveldb::WriteBatch* unwritten_ = nullptr;  // of a copy: threads that write one record at a time wait for each other
};

// Counts the uses that were added before it was made. One thread.
class UseCounts {
 public:
  explicit UseCounts(CheckRun& run) : cursor_(run.scratch()) {}
  Result<uint64_t> Of(Use use, uint64_t id);

 private:
  Cursor cursor_;
};

// Calls `each` for the records of a range that can be parsed, until it fails.
template <typename T>
Status ForEach(CheckRun& run, const ScanRange& range, FunctionRef<Status(const Key&, const T&)> each) {
  RecordCursor<T> cursor(run.reader(), range);
  for (; cursor.valid(); cursor.Next()) {
    TRY(run.Step());
    TRY(each(cursor.key(), cursor.record()));
  }
  return cursor.read_status();
}

// The same on several threads.
template <typename T>
Status ForEachInParts(CheckRun& whole, KeyKind kind, FunctionRef<Status(CheckRun&, const Key&, const T&)> each) {
  return whole.InParts(kind, [&](CheckRun& run, const CheckPart& part) {
    return ForEach<T>(run, part.In(kind), [&](const Key& key, const T& record) { return each(run, key, record); });
  });
}

// What an inode id (or another number with an incarnation in its top bits) must lie below.
bool IdWasGiven(const CheckRun& run, uint64_t id, uint64_t bound);

}  // namespace shoal::meta
