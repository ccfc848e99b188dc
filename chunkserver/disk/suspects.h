// Suspects: the replicas of a data directory that may be old, although they match their checksums.
#pragma once

#include <atomic>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/disk/replica_index.h"
#include "common/base/ids.h"
#include "common/base/mutex.h"
#include "common/os/files.h"

namespace shoal {

inline constexpr char kSuspectsName[] = "suspects", kDamagedName[] = "damaged";

// The list of suspects: replicas that may be outdated copies. A suspect can't be read or written by clients, or be the
// source of a new copy, until a recovery has made it equal to the chunk's other replicas. The list is stored in
// DIR/suspects; a needless entry only costs one recovery. Owned by the History. Thread-safe; Load and Save block on the
// disk and must not overlap.
//
// The Disk also uses this class for DIR/damaged, a list of damaged replicas that stay in use.
class Suspects {
 public:
  using Name = std::pair<ChunkId, InstanceId>;

  // Why a replica is on the list, weakest reason first.
  // - kTorn: it is not old, but has torn or damaged blocks. Not saved, as the next recovery finds them again.
  // - kFileTimes: only the file's timestamps suggest an old copy, and a harmless chown changes those too.
  // - kContent: stronger evidence of an old copy, such as a missing write.
  enum class Sign { kTorn = -1, kFileTimes, kContent };

  explicit Suspects(const char* file_name) : file_name_(file_name) {}
  Suspects() = default;

  std::optional<Sign> Find(const Name& name) const;
  bool Has(const Name& name) const { return Find(name).has_value(); }
  bool empty() const { return size_.load(std::memory_order_relaxed) == 0; }
  // Adds the replicas to the list, with `sign` as the evidence that they are outdated. A replica that is already listed
  // keeps the stronger evidence.
  void Add(const std::vector<Name>& names, Sign sign = Sign::kContent);
  // Removes a replica from the list, after its recovery or deletion.
  void Remove(const Name& name);

  // Returns how many listed replicas wait for a recovery.
  size_t waiting() const;
  // Returns up to `max` replicas that wait for a recovery, continuing round-robin after the previous call.
  std::vector<Name> Next(size_t max);
  // Notes that the metaserver does not count this replica as part of any chunk. It stays on the list, but waiting() and
  // Next skip it until WantAll is called.
  void SetUnwanted(const Name& name);
  void WantAll();

  // Adds the replicas that the saved list names and that are in `present`. Returns kCorrupt if the file is damaged.
  Status Load(Files& files, const std::string& directory, const ReplicaIndex& present);
  bool was_loaded() const { return loaded_; }
  // Saves the list durably if it has gained entries or shrunk to half its saved size. With `exact`, any removal is
  // reason enough. Returns whether the file lists any replica.
  Result<bool> Save(Files& files, const std::string& directory, bool exact);

 private:
  const char* file_name_ = kSuspectsName;
  std::atomic<bool> loaded_{false};
  std::atomic<size_t> size_{0};  // total size of waiting_ and unwanted_
  mutable Mutex mutex_;
  std::map<Name, Sign> waiting_ SHOAL_GUARDED_BY(mutex_), unwanted_ SHOAL_GUARDED_BY(mutex_);
  Name last_ SHOAL_GUARDED_BY(mutex_);           // the last name that Next returned
  size_t saved_ SHOAL_GUARDED_BY(mutex_) = 0;    // number of replicas in the saved list
  bool grown_ SHOAL_GUARDED_BY(mutex_) = false;  // an entry was added, or got stronger evidence, since the last save
};

}  // namespace shoal
