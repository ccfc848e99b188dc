// PolicyTable: the storage policies, in memory.
#pragma once

#include <map>
#include <string>

#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// Special value of ChunkRecord.changed_ns, set by `shoal policy apply`: the chunk counts as cold until its next write.
inline constexpr int64_t kDeclaredCold = 1;

// Returns whether the policy is empty: no erasure code and no storage classes. Setting an empty policy on a directory
// exempts it from the root directory's policy. An erasure-coded chunk with an empty policy is converted back to
// replicas. Files never refer to an empty policy; they store policy number 0 instead.
inline bool IsNone(const pb::PolicyRecord& policy) {
  return !policy.k() && policy.hot().empty() && policy.cold().empty();
}

// Returns whether the policy moves data from one storage class to another.
inline bool HasTwoClasses(const pb::PolicyRecord& policy) {
  return !policy.hot().empty() && !policy.cold().empty() && policy.hot() != policy.cold();
}

inline int64_t LastWriteOf(const pb::ChunkRecord& chunk) {
  return chunk.changed_ns() ? chunk.changed_ns() : chunk.created_ns();
}
// Chunks younger than this are not evicted from the hot storage class. A chunk's recorded write time (LastWriteOf) can
// lag by this much, so a younger chunk may still be being written.
inline constexpr Duration kYoungestEvicted = std::chrono::minutes(1);

bool IsSamePolicy(const pb::PolicyRecord& a, const pb::PolicyRecord& b);

// All storage policies (PolicyRecords) as of the last submitted write batch; the Applier keeps the table up to date.
// Records are never changed or removed, so references to them stay valid. Owned by FileSystem and used on the namespace
// thread; other threads work on a copy.
class PolicyTable {
 public:
  // Loads the table from the store. The caller must also pass the root directory's inode record to Follow.
  Task<Status> Load(Store& store);
  // Updates the table for a changed metadata record. `record` is null if it was deleted. Ignores keys that don't affect
  // policies.
  void Follow(const Key& key, const Message* record);

  // Returns the policy with this number, or an empty record if the number is 0 or unknown.
  const pb::PolicyRecord& Of(uint32_t number) const;
  const std::map<uint32_t, pb::PolicyRecord>& all() const { return records_; }
  bool empty() const { return records_.empty(); }
  // Returns whether the metadata has the policies feature enabled. This can be true while the table is empty: a restore
  // from a backup may leave erasure-coded chunks but no policy.
  bool in_use() const { return in_use_; }
  // Returns whether erasure-coded chunks may exist. Once any policy has had an erasure code, this stays true.
  bool has_codes() const { return has_codes_ || (in_use_ && empty()); }
  // Returns whether `shoal policy pause` has stopped background erasure coding and moves between storage classes.
  bool paused() const { return paused_; }

  // Returns the number of the policy in effect for a file, or for new files in a directory. Returns 0 if there is none.
  uint32_t NumberOf(const pb::InodeRecord& inode) const;
  // Returns whether the chunk is the first chunk of a file and within its policy's `keep_small` size. Such a chunk
  // stays in the hot storage class at any age.
  bool IsKeptSmall(const pb::ChunkRecord& chunk) const;
  // Returns whether the chunk's last write is long enough ago, at wall-clock time `now_ns`, for its policy to treat it
  // as cold. An erasure-coded chunk is always cold. Any other chunk is never cold if it has no policy or IsKeptSmall is
  // true.
  bool IsCold(const pb::ChunkRecord& chunk, int64_t now_ns) const;
  // Returns whether the chunk is evicted: it belongs in the cold storage class earlier than its policy says, to make
  // room in the hot class. Eviction does not make it erasure-coded any sooner.
  //
  // Under a `keep_small` policy, a chunk above that size also counts as evicted if it already has a replica in the cold
  // class. Moving it to the hot class would only get it evicted again.
  bool IsEvicted(const pb::ChunkRecord& chunk, int64_t now_ns) const;
  // Returns the eviction cutoff of a hot storage class: to free space in that class, chunks last written at or before
  // this time are moved to the cold class (BalanceRecord.evictions). Returns 0 if the class has never been too full.
  int64_t EvictedUntil(const std::string& storage_class) const;
  // Returns the server's storage class, or an empty string if it has none or the server is unknown.
  std::string_view ClassOfServer(ServerId server) const;
  // Returns the storage class of the servers that should hold the chunk. An empty string means any class.
  const std::string& ClassOf(const pb::ChunkRecord& chunk, int64_t now_ns) const;

 private:
  std::map<uint32_t, pb::PolicyRecord> records_;
  std::map<std::string, int64_t> evicted_until_;
  std::map<uint64_t, std::string> server_classes_;
  uint32_t of_root_ = 0;
  bool in_use_ = false, has_codes_ = false, paused_ = false;
};

}  // namespace shoal::meta
