// The metadata as the namespace thread sees it: a bounded cache of decoded records over LevelDB.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <set>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/base/work_queue.h"
#include "metaserver/db/keys.h"

namespace google::protobuf {
class MessageLite;
}
namespace leveldb {
class DB;
}

namespace shoal::meta {

using Message = google::protobuf::MessageLite;
class SparseRanges;

// One record in memory. A null message is a key that is known to be absent. Belongs to the Store.
struct StoreEntry {
  std::unique_ptr<const Message> record;
  TxnId txn;  // of its last change; it stays in memory until that is logged
  uint32_t cost = 0;
  const Key* key = nullptr;
  // A ring in the order of use. There are a million of these: a std::list would take another allocation for each.
  StoreEntry *newer = this, *older = this;
};

// A key to read, with an empty message of the type that is stored there. A plain value.
struct ColdKey {
  Key key;
  const Message* prototype = nullptr;
};

// A change of one record: null deletes it. A plain value.
struct RecordChange {
  Key key;
  std::unique_ptr<Message> record;
  // What it replaces, in the cache; null: nothing. Always known of inodes and chunks. Of other kinds it is also null
  // where the operation has put or deleted the record, for which that need not be read.
  const Message* before = nullptr;
};

// One record found by a scan, in key order. A plain value.
struct ScannedRecord {
  Key key;
  std::string value;     // serialized
  bool deleted = false;  // only inside a scan
};

// Reads and caches records. Lives on the namespace thread's loop, where every function is called; what has to come
// from the disk is read on the threads of a pool. What was changed and has not reached LevelDB yet is pinned in the
// cache, so a read sees every change at once. Errors: kIo and kCorrupt from LevelDB, with the key's name.
class Store {
 public:
  struct Options {
    size_t cache_bytes = 384u << 20;
    int reader_threads = 2;
  };
  Store(EventLoop& loop, leveldb::DB* db, const Options& options, Metrics& metrics);
  ~Store();
  // Waits for the reads under way. Nothing may be waiting in Fetch or Scan afterwards.
  void Stop();

  // The record's entry, or null when it has to be fetched first.
  const StoreEntry* Find(const Key& key);
  // Reads one that was not found, on this thread, if that needs no disk. Null: it does, or has failed; Fetch it.
  const StoreEntry* ReadCached(const ColdKey& cold);
  // Brings the cache back to its size. ReadCached leaves that to its caller, who may still use other entries.
  void Evict();
  // Reads keys into the cache. Errors are those of these keys. The caller looks again: a key may have been
  // evicted since, or left unread after another caller's error.
  Task<Status> Fetch(std::vector<ColdKey> keys);

  // Puts changes of transaction `txn` into the cache, and pins them until Logged(txn).
  void Apply(TxnId txn, std::vector<RecordChange> changes);
  void Logged(TxnId txn);
  void SetLogged(TxnId txn) { logged_ = txn; }  // at the start

  // The thing with this key kind (kInode, kSession, kChunk) and id is new: what hangs on it (entries, extents, xattrs,
  // ... of an inode, slots of a session, references of a chunk) is known to be absent, unless it is in memory.
  void MarkFresh(KeyKind kind, uint64_t id);
  static bool Covers(KeyKind fresh, KeyKind kind);

  // Up to `max_records` records of [start, end) as they are at this instant, read on the pool. `filter` (may be
  // empty) is called on a pool thread and says which are wanted. At most `max_steps` records are looked at; the
  // scan goes on from `next` when that is not empty. A long run of deleted records is passed only once (SparseRanges).
  struct ScanOptions {
    static constexpr size_t kPage = 1000;
    static ScanOptions Of(const ScanRange& range, size_t max_records = kPage) {
      return {range.first, range.end, max_records};
    }
    Key start, end;
    size_t max_records = kPage;
    size_t max_steps = 100000;
    size_t max_bytes = 1 << 20;
    std::function<bool(const Key&, std::string_view)> filter;
  };
  struct ScanResult {
    std::vector<ScannedRecord> records;
    Key next;  // empty: the end was reached
  };
  Task<Result<ScanResult>> Scan(ScanOptions options);
  Task<Result<ScanResult>> Scan(const ScanRange& range, size_t most) { return Scan(ScanOptions::Of(range, most)); }

  size_t cached_records() const { return records_; }
  void DropCacheForTest();  // everything that is not pinned; and from now on ReadCached finds nothing

 private:
  struct Fresh {
    KeyKind kind;
    uint64_t id;
    bool operator==(const Fresh&) const = default;
  };
  struct FreshHash {
    size_t operator()(const Fresh& f) const {
      return (f.id * 31 + static_cast<size_t>(f.kind)) * 0x9e3779b97f4a7c15ull;
    }
  };
  struct FetchState;  // one Fetch: how many keys it still waits for
  struct Loading {
    bool stale = false;  // changed since the read began
    std::vector<std::shared_ptr<FetchState>> waiters;
  };
  struct Load;
  using Shard = std::unordered_map<Key, StoreEntry, KeyHash>;
  Shard& ShardOf(const Key& key) { return shards_[key.Hash() >> 56]; }
  StoreEntry* Insert(const Key& key);
  void SetRecord(StoreEntry* entry, std::unique_ptr<const Message> record);
  void Touch(StoreEntry* entry);
  void EvictOne(StoreEntry* entry);
  void Loaded(Load& load);
  void NoteSeenByAll();
  bool KnownAbsent(const Key& key) const;
  std::vector<ScannedRecord> Overlay(const Key& start, const Key& end);

  EventLoop& loop_;
  leveldb::DB* db_;
  const Options options_;
  const std::unique_ptr<SparseRanges> sparse_;
  std::unique_ptr<WorkQueue> pool_;
  std::multiset<TxnId> scans_;     // under way: what was logged when they began
  std::array<Shard, 256> shards_;  // one table of millions would stop everybody whenever it grows
  size_t records_ = 0;
  StoreEntry ring_;  // closes it: `older` was used last, `newer` longest ago
  size_t bytes_ = 0;
  TxnId logged_;
  std::deque<std::pair<TxnId, Key>> pinned_;
  std::unordered_map<Key, Loading, KeyHash> loading_;
  std::unordered_set<Fresh, FreshHash> fresh_;
  std::deque<Fresh> fresh_order_;
  StoreEntry absent_;  // what Find returns for a key that is known to be absent
  bool stopped_ = false;
  bool reads_cached_ = true;
  Counter& hits_;
  Counter& misses_;
  Counter& scan_work_;
};

}  // namespace shoal::meta
