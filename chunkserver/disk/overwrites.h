// Overwrites: when each replica of a data directory last had bytes replaced or cut off.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "chunkserver/disk/replica_index.h"
#include "common/base/mutex.h"
#include "common/os/files.h"
#include "common/proto/chunk.pb.h"

namespace shoal {

inline constexpr char kOverwritesName[] = "overwrites";

// Maintains the file DIR/overwrites (docs/internals/formats.md). After a restore of the metadata, these times tell the
// metaserver which chunks no longer fit their files' sizes and modes. Replicas that were only ever appended to have no
// entry. Owned by the Disk. Thread-safe; only Open, Write and Sync wait for the disk.
class Overwrites {
 public:
  using Name = ReplicaIndex::Name;

  // Opens or creates the file, and reads its entries. A `read_only` file is not changed, and may be missing.
  Status Open(Files& files, const std::string& directory, bool read_only);
  // Forgets the replicas that are not in `present`.
  void KeepOnly(const ReplicaIndex& present);

  // Raises the replica's times to `times`, in memory.
  void Note(const Name& name, const pb::OverwriteTimes& times);
  void Remove(const Name& name);
  pb::OverwriteTimes Of(const Name& name) const;
  // Returns the replicas of the chunks from `first` to `last` that were last overwritten after `since_ns`.
  std::vector<std::pair<ChunkId, pb::OverwriteTimes>> Since(int64_t since_ns, ChunkId first, ChunkId last) const;

  // Write hands the changed entries to the kernel, and Sync makes them durable too. After an error, the next call tries
  // them again.
  Status Write();
  Status Sync();

 private:
  // An entry as the file has it. Zeros mark a free one.
  struct Entry {
    uint64_t chunk = 0, instance = 0;
    int64_t overwritten_ns = 0, cut_ns = 0;

    pb::OverwriteTimes times() const;
  };

  mutable Mutex mutex_;
  std::vector<Entry> entries_ SHOAL_GUARDED_BY(mutex_);
  std::map<Name, size_t> places_ SHOAL_GUARDED_BY(mutex_);  // in `entries_`
  std::vector<size_t> free_ SHOAL_GUARDED_BY(mutex_);
  std::set<size_t> changed_ SHOAL_GUARDED_BY(mutex_);

  std::unique_ptr<DiskFile> file_;  // null on a read-only disk
  Mutex writing_;                   // keeps an older state of an entry from being written last; lock before `mutex_`
  // How many writes of entries have begun, and how many of those are durable.
  uint64_t written_ SHOAL_GUARDED_BY(writing_) = 0, synced_ SHOAL_GUARDED_BY(writing_) = 0;
};

}  // namespace shoal
