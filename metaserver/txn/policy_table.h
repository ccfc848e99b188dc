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
  // `now_ns`: the wall clock. A coded chunk is cold, and one without a policy is not.
  bool IsCold(const pb::ChunkRecord& chunk, int64_t now_ns) const;
  // The class of servers on which its replicas or parts belong; empty: any.
  const std::string& ClassOf(const pb::ChunkRecord& chunk, int64_t now_ns) const;

 private:
  std::map<uint32_t, pb::PolicyRecord> records_;
  uint32_t of_root_ = 0;
  bool in_use_ = false, has_codes_ = false, paused_ = false;
};

}  // namespace shoal::meta
