// PolicyTable: the storage policies, in memory.
#pragma once

#include <map>
#include <string>

#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// `shoal policy apply` puts this into ChunkRecord.changed_ns: the chunk is cold until its next write.
inline constexpr int64_t kDeclaredCold = 1;

// A directory with such a policy does not follow the root's. A coded chunk with it is thawed. Files have 0 for it.
inline bool IsNone(const pb::PolicyRecord& policy) {
  return !policy.k() && policy.hot().empty() && policy.cold().empty();
}

// Whether the policy moves data from one class to another.
inline bool HasTwoClasses(const pb::PolicyRecord& policy) {
  return !policy.hot().empty() && !policy.cold().empty() && policy.hot() != policy.cold();
}

inline int64_t LastWriteOf(const pb::ChunkRecord& chunk) {
  return chunk.changed_ns() ? chunk.changed_ns() : chunk.created_ns();
}
// LastWriteOf may be so much too early, so a younger chunk may still be being written. None of those is evicted.
inline constexpr Duration kYoungestEvicted = std::chrono::minutes(1);

bool IsSamePolicy(const pb::PolicyRecord& a, const pb::PolicyRecord& b);

// All PolicyRecords, as of the last submitted batch: the Applier keeps it in step. Records never change and never go,
// so references to them stay good. Owner: FileSystem, on the namespace thread; other threads work on a copy.
class PolicyTable {
 public:
  // The root directory has to be given to Follow as well.
  Task<Status> Load(Store& store);
  // `record`: null when it is deleted. Keys that are of no concern are ignored.
  void Follow(const Key& key, const Message* record);

  // An empty record for 0, and for a number that is not known.
  const pb::PolicyRecord& Of(uint32_t number) const;
  const std::map<uint32_t, pb::PolicyRecord>& all() const { return records_; }
  bool empty() const { return records_.empty(); }
  // The metadata has the feature. After a restore there may be coded chunks without any policy.
  bool in_use() const { return in_use_; }
  // These stay true from the first such policy on.
  bool has_codes() const { return has_codes_ || (in_use_ && empty()); }
  // By `shoal policy pause`: nothing is converted, or moved between classes, in the background.
  bool paused() const { return paused_; }

  // The number that counts for a file, or for the files that are made in a directory; 0: none.
  uint32_t NumberOf(const pb::InodeRecord& inode) const;
  // Whether the chunk is all of a file that its policy keeps in the hot class at any age.
  bool IsKeptSmall(const pb::ChunkRecord& chunk) const;
  // `now_ns`: the wall clock. A coded chunk is cold. One that has no policy, or IsKeptSmall, is not.
  bool IsCold(const pb::ChunkRecord& chunk, int64_t now_ns) const;
  // Whether the chunk belongs to the cold class before its time, to make room in the hot class. It is coded no sooner.
  // With `keep_small`, so does each larger chunk that has a replica in the cold class, however that came there: it
  // would move up only to be evicted.
  bool IsEvicted(const pb::ChunkRecord& chunk, int64_t now_ns) const;
  // See BalanceRecord.evictions; 0: the class has never been too full.
  int64_t EvictedUntil(const std::string& storage_class) const;
  // Empty: it has none, or is not known.
  std::string_view ClassOfServer(ServerId server) const;
  // The class of servers on which its replicas or parts belong; empty: any.
  const std::string& ClassOf(const pb::ChunkRecord& chunk, int64_t now_ns) const;

 private:
  std::map<uint32_t, pb::PolicyRecord> records_;
  std::map<std::string, int64_t> evicted_until_;
  std::map<uint64_t, std::string> server_classes_;
  uint32_t of_root_ = 0;
  bool in_use_ = false, has_codes_ = false, paused_ = false;
};

}  // namespace shoal::meta
