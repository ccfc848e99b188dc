#include "metaserver/db/store.h"

#include <google/protobuf/message_lite.h>
#include <leveldb/db.h>

#include <algorithm>
#include <optional>

#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/meta_env.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/sparse_ranges.h"
#include "metaserver/db/verified.h"

namespace shoal::meta {
namespace {

// Eviction leaves at least this many records, so that an operation's retry still finds those just fetched for it.
constexpr size_t kMinRecords = 1024;
constexpr size_t kMaxFresh = 200000;
// Estimated bytes of memory, including malloc's overhead. Each cache entry costs kEntryCost; its decoded record adds
// kRecordCost plus twice its encoded size.
constexpr uint32_t kEntryCost = 112, kRecordCost = 112;

void Unlink(StoreEntry* entry) {
  entry->newer->older = entry->older;
  entry->older->newer = entry->newer;
}

KeyKind FreshKindOf(KeyKind kind) {
  switch (kind) {
    case KeyKind::kDentry:
    case KeyKind::kDentryVersions:
    case KeyKind::kXattrs:
    case KeyKind::kExtent:
    case KeyKind::kOrphan:
    case KeyKind::kReap:
    case KeyKind::kTruncate: return KeyKind::kInode;
    case KeyKind::kSlot: return KeyKind::kSession;
    case KeyKind::kBackref:
    case KeyKind::kWork: return KeyKind::kChunk;
    default: return KeyKind::kCommit;  // stands for "no owning inode, session or chunk"
  }
}

// A serialized record, or nullopt if the key is absent.
using Encoded = std::optional<std::string>;

Result<Encoded> ReadCold(leveldb::DB& db, const Key& key) {
  std::string value;
  const leveldb::Status status = db.Get(Verified(), SliceOf(key), &value);
  if (status.ok()) return Encoded(std::move(value));
  if (status.IsNotFound()) return Encoded();
  return Fail(status.IsCorruption() ? ErrorCode::kCorrupt : ErrorCode::kIo,
              "reading " + key.ToString() + ": " + status.ToString());
}

// Parses a record that was read; returns null if the key is absent. Call on the event loop, where evicted records are
// freed. glibc's malloc gives each thread its own arena, so a reader thread could not reuse that memory.
Result<std::unique_ptr<Message>> Decode(const ColdKey& cold, const Result<Encoded>& read) {
  if (!read) return Fail(read.error());
  if (!*read) return nullptr;
  std::unique_ptr<Message> record(cold.prototype->New());
  if (!record->ParseFromString(**read)) return Fail(ErrorCode::kCorrupt, cold.key.ToString() + " can't be parsed");
  return record;
}

}  // namespace

// The state of one Fetch call that waits for its keys to be read.
struct Store::FetchState {
  explicit FetchState(EventLoop& loop) : done(loop) {}
  size_t pending = 0;
  Status status;
  OneShot<int> done;
};

// A batch of keys that a reader thread reads from LevelDB, and the results.
struct Store::Load {
  std::vector<ColdKey> keys;
  std::vector<Result<Encoded>> read;  // one result per key, up to and including the first error
};

Store::Store(EventLoop& loop, leveldb::DB* db, const Options& options, Metrics& metrics)
    : loop_(loop),
      db_(db),
      options_(options),
      sparse_(std::make_unique<SparseRanges>()),
      pool_(std::make_unique<WorkQueue>("db-read", options.reader_threads)),
      hits_(metrics.counter("shoal_metaserver_cache_hits_total", "Records found in the cache")),
      misses_(metrics.counter("shoal_metaserver_cache_misses_total", "Records read from LevelDB")),
      scan_work_(metrics.counter("shoal_metaserver_db_scan_comparisons_total",
                                 "Keys that LevelDB has compared for scans, those of deleted records included")) {}

Store::~Store() { Stop(); }

void Store::Stop() {
  if (stopped_) return;
  stopped_ = true;
  pool_->Finish();
}

bool Store::Covers(KeyKind fresh, KeyKind kind) { return FreshKindOf(kind) == fresh; }

bool Store::KnownAbsent(const Key& key) const {
  KeyKind kind = FreshKindOf(key.kind());
  return kind != KeyKind::kCommit && fresh_.contains(Fresh{kind, key.number(0)});
}

const StoreEntry* Store::Find(const Key& key) {
  Shard& shard = ShardOf(key);
  auto it = shard.find(key);
  if (it != shard.end()) {
    hits_.Add();
    Touch(&it->second);
    return &it->second;
  }
  return KnownAbsent(key) ? &absent_ : nullptr;
}

const StoreEntry* Store::ReadCached(const ColdKey& cold) {
  if (!reads_cached_) return nullptr;
  const CachedReadsOnly no_waiting;
  Result<std::unique_ptr<Message>> record = Decode(cold, ReadCold(*db_, cold.key));
  if (!record) return nullptr;
  misses_.Add();
  StoreEntry* entry = Insert(cold.key);
  SetRecord(entry, std::move(*record));
  return entry;
}

void Store::Touch(StoreEntry* entry) {
  Unlink(entry);
  entry->newer = &ring_;
  entry->older = std::exchange(ring_.older, entry);
  entry->older->newer = entry;
}

StoreEntry* Store::Insert(const Key& key) {
  auto [it, inserted] = ShardOf(key).try_emplace(key);
  records_ += inserted;
  StoreEntry* entry = &it->second;
  if (inserted) entry->key = &it->first;
  Touch(entry);
  return entry;
}

void Store::SetRecord(StoreEntry* entry, std::unique_ptr<const Message> record) {
  uint32_t cost = kEntryCost + (record ? kRecordCost + 2 * static_cast<uint32_t>(record->ByteSizeLong()) : 0);
  bytes_ += cost;
  bytes_ -= entry->cost;
  entry->cost = cost;
  entry->record = std::move(record);
}

void Store::Evict() {
  while (bytes_ > options_.cache_bytes && records_ > kMinRecords) {
    StoreEntry* last = ring_.newer;
    if (last->txn > logged_) return;
    EvictOne(last);
  }
}

void Store::EvictOne(StoreEntry* entry) {
  const Key key = *entry->key;  // copied, because erasing the entry frees its key
  KeyKind kind = FreshKindOf(key.kind());
  if (entry->record && kind != KeyKind::kCommit) fresh_.erase(Fresh{kind, key.number(0)});
  bytes_ -= entry->cost;
  Unlink(entry);
  records_ -= ShardOf(key).erase(key);
}

void Store::DropCacheForTest() {
  reads_cached_ = false;
  for (StoreEntry* next = ring_.newer; next != &ring_;) {
    StoreEntry* entry = std::exchange(next, next->newer);
    if (entry->txn <= logged_) EvictOne(entry);
  }
}

void Store::MarkFresh(KeyKind kind, uint64_t id) {
  Fresh fresh{kind, id};
  if (!fresh_.insert(fresh).second) return;
  fresh_order_.push_back(fresh);
  if (fresh_order_.size() > kMaxFresh) {
    fresh_.erase(fresh_order_.front());
    fresh_order_.pop_front();
  }
}

void Store::Apply(TxnId txn, std::vector<RecordChange> changes) {
  for (RecordChange& change : changes) {
    sparse_->Changed(txn, change.key, !change.record);
    StoreEntry* entry = Insert(change.key);
    SetRecord(entry, std::move(change.record));
    entry->txn = txn;
    pinned_.emplace_back(txn, change.key);
    if (!loading_.empty()) {
      auto it = loading_.find(change.key);
      if (it != loading_.end()) it->second.stale = true;
    }
  }
}

void Store::Logged(TxnId txn) {
  logged_ = txn;
  while (!pinned_.empty() && pinned_.front().first <= txn) pinned_.pop_front();
  NoteSeenByAll();
  Evict();
}

void Store::NoteSeenByAll() { sparse_->SeenByAll(scans_.empty() ? logged_ : *scans_.begin()); }

Task<Status> Store::Fetch(std::vector<ColdKey> keys) {
  auto state = std::make_shared<FetchState>(loop_);
  auto load = std::make_shared<Load>();
  for (const ColdKey& cold : keys) {
    if (ShardOf(cold.key).contains(cold.key)) continue;
    auto [it, inserted] = loading_.try_emplace(cold.key);
    it->second.waiters.push_back(state);
    ++state->pending;
    if (inserted) load->keys.push_back(cold);
  }
  if (!load->keys.empty()) {
    misses_.Add(load->keys.size());
    pool_->Push([this, load] {
      for (const ColdKey& cold : load->keys) {
        if (!load->read.emplace_back(ReadCold(*db_, cold.key))) break;
      }
      loop_.Post([this, load] { Loaded(*load); });
    });
  }
  if (state->pending > 0) co_await state->done;
  co_return state->status;
}

void Store::Loaded(Load& load) {
  std::vector<std::unique_ptr<Message>> records;
  Status status;
  for (size_t i = 0; i < load.read.size() && status; ++i) {
    Result<std::unique_ptr<Message>> record = Decode(load.keys[i], load.read[i]);
    if (record) records.push_back(std::move(*record));
    else status = Fail(std::move(record).error());
  }
  for (size_t i = 0; i < load.keys.size(); ++i) {
    auto it = loading_.find(load.keys[i].key);
    if (it == loading_.end()) continue;
    Loading loading = std::move(it->second);
    loading_.erase(it);
    if (i < records.size() && !loading.stale && !ShardOf(load.keys[i].key).contains(load.keys[i].key)) {
      SetRecord(Insert(load.keys[i].key), std::move(records[i]));
    }
    for (auto& waiter : loading.waiters) {
      // Only the waiters for the key that failed get the error. Later keys stay unloaded, and their waiters fetch
      // again.
      if (i == records.size()) waiter->status = status;
      if (--waiter->pending == 0) waiter->done.Set(0);
    }
  }
  Evict();
}

std::vector<ScannedRecord> Store::Overlay(const Key& start, const Key& end) {
  std::vector<ScannedRecord> overlay;
  for (const auto& [txn, key] : pinned_) {
    if (key < start || !(key < end)) continue;
    overlay.push_back({key, {}});
  }
  std::sort(overlay.begin(), overlay.end(), [](const auto& a, const auto& b) { return a.key < b.key; });
  overlay.erase(
      std::unique(overlay.begin(), overlay.end(), [](const auto& a, const auto& b) { return a.key == b.key; }),
      overlay.end());
  for (ScannedRecord& record : overlay) {
    auto it = ShardOf(record.key).find(record.key);
    CHECK(it != ShardOf(record.key).end());
    record.deleted = !it->second.record;
    if (!record.deleted) record.value = it->second.record->SerializeAsString();
  }
  return overlay;
}

namespace {

// Runs one scan, on a reader thread. Merges LevelDB's snapshot with `overlay`, the changes that may not have reached
// LevelDB yet, which take precedence.
Result<Store::ScanResult> RunScan(const DbReader& reader, const Store::ScanOptions& options,
                                  std::vector<ScannedRecord>& overlay, SparseRanges& sparse) {
  SparseCursor cursor(reader, {options.start, options.end}, sparse);
  Store::ScanResult result;
  size_t bytes = 0, steps = 0, next = 0;
  while (true) {
    bool from_db = cursor.valid();
    bool from_overlay = next < overlay.size();
    if (!from_db && !from_overlay) break;
    if (from_db && from_overlay) {
      int order = cursor.key_bytes().compare(overlay[next].key.view());
      from_overlay = order >= 0;
      if (order == 0) cursor.Next();  // skip the database's record: the overlay's is newer
      from_db = order < 0;
    }
    Key key = from_overlay ? overlay[next].key : cursor.key();
    // Apply max_steps only with a filter. Without one, callers take an empty result to mean that the range is empty.
    if ((options.filter && ++steps > options.max_steps) || result.records.size() >= options.max_records ||
        bytes >= options.max_bytes) {
      result.next = key;
      break;
    }
    if (from_overlay) {
      ScannedRecord& record = overlay[next++];
      if (record.deleted || (options.filter && !options.filter(key, record.value))) continue;
      bytes += record.value.size();
      result.records.push_back(std::move(record));
    } else {
      std::string_view value = cursor.value();
      if (!options.filter || options.filter(key, value)) {
        bytes += value.size();
        result.records.push_back({key, std::string(value)});
      }
      cursor.Next();
    }
  }
  TRY(cursor.status());
  return result;
}

}  // namespace

Task<Result<Store::ScanResult>> Store::Scan(ScanOptions options) {
  std::vector<ScannedRecord> overlay = Overlay(options.start, options.end);
  std::optional<HeldSnapshot> snapshot(std::in_place, db_);
  Result<ScanResult> result;
  auto scan = [&] {
    const uint64_t before = ComparisonsOfThread();
    result = RunScan({db_, snapshot->get()}, options, overlay, *sparse_);
    scan_work_.Add(ComparisonsOfThread() - before);
    snapshot.reset();  // released on this thread, because that takes LevelDB's lock
  };
  const auto under_way = scans_.insert(logged_);
  co_await pool_->Await(loop_, scan);
  scans_.erase(under_way);
  NoteSeenByAll();
  co_return result;
}

}  // namespace shoal::meta
