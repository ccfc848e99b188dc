// Packs: the small replicas of one data directory, which share files (DIR/packs/NUMBER).
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/disk/pack.h"
#include "chunkserver/disk/replica_index.h"
#include "common/base/mutex.h"

namespace shoal {

// What the startup scan has found in a data directory.
struct FoundReplicas {
  size_t count = 0;  // number of replicas found; the ReplicaIndex has their names
  std::vector<ReplicaIndex::Name> parts;
  std::vector<ReplicaIndex::Name> replaced;  // replicas whose files another program has changed (History::WasReplaced)
  std::vector<ReplicaIndex::Name> unread;    // replicas whose headers still have to be read
};

// Manages a disk's packs, the files that each hold many small replicas, and records their locations in the disk's
// index. A packed replica opens as a PackedFile, which emulates a replica file, so higher layers treat both kinds
// alike. If a replica is in a pack and also has its own file, its own file is used. Owned by the Disk. Thread-safe; all
// methods except Has may block on the disk.
class Packs {
 public:
  using Name = std::pair<ChunkId, InstanceId>;

  explicit Packs(Disk& disk) : disk_(disk) {}

  // Reads all packs and adds their replicas to the disk's index and to `found`. Call once, before any other method, and
  // after the replicas with their own files have been added to both.
  Status Load(const std::string& cluster, FoundReplicas* found);
  bool Has(const Name& name) const;
  // Opens a packed replica. Returns kNotFound if the replica is not in a pack, or if its pack file is missing.
  Result<std::unique_ptr<DiskFile>> Open(const Name& name);
  // Checks that the replica's pack file has not been deleted or replaced. Succeeds if the replica is not in a pack.
  Status CheckName(const Name& name);

  // Creates an empty packed replica with room for `blocks` blocks. It exists on disk once its header is written; the
  // caller need not sync a directory.
  Result<std::unique_ptr<DiskFile>> Create(const Name& name, uint32_t blocks);
  // Completes a replica's move from its pack to its own file, which must be complete and have its final name. Syncs
  // that file's directory, then frees the slot in the pack. After an error, the next Open tries again.
  Status Release(const Name& name);
  // Frees the replica's slot in its pack, if any; SyncRemoved makes that durable. Returns true if the replica was in a
  // pack and had no file of its own.
  Result<bool> Remove(const Name& name);
  // Makes earlier removals durable. A pack whose sync fails is not retried, unless the error was a lack of resources.
  Status SyncRemoved();
  // Checks the next few packs, round-robin, and returns the replicas of those whose files were deleted or replaced.
  // Reports each such pack once.
  std::vector<Name> FindLost();
  // Returns the numbers of all packs, ascending.
  std::vector<uint64_t> Numbers() const;
  // Returns the replicas in pack `number`, in file order.
  Pack::Members MembersOf(uint64_t number);
  // Frees some of the space of removed replicas, and deletes empty packs. Calls must not overlap.
  void Clean();

 private:
  // The location of a packed replica. `released` means that the replica has since moved to its own file.
  struct Entry {
    std::shared_ptr<Pack> pack;
    PackPlace place;
    bool released = false;
  };
  // The fields of a replica's slot that Load keeps in memory until it has read the whole pack.
  struct Summary {
    Name name;
    PackPlace place;
    bool sound = false;
    uint32_t version = 0, sequence = 0, bytes = 0;
  };
  std::string directory() const;
  std::optional<Entry> Find(const Name& name) const;
  void Place(const Name& name, const Pack& pack, const PackPlace& place);
  Status LoadOne(const std::shared_ptr<Pack>& pack, const std::string& cluster, FoundReplicas* found,
                 std::set<Name>* unpacked);
  Summary Summarize(uint16_t index, const Slot& slot, const std::string& cluster) const;
  void Enlist(const Summary& slot, FoundReplicas* found);
  Status Erase(const Entry& entry);
  Status BeginPack() SHOAL_REQUIRES(newest_mutex_);
  Result<bool> CleanOne(Pack& pack, size_t* holes);

  Disk& disk_;
  Mutex newest_mutex_;  // guards the next two fields; taken before any other lock
  std::shared_ptr<Pack> newest_ SHOAL_GUARDED_BY(newest_mutex_);
  std::shared_ptr<DiskFile> newest_file_ SHOAL_GUARDED_BY(newest_mutex_);
  mutable Mutex mutex_;
  std::map<uint64_t, std::shared_ptr<Pack>> packs_ SHOAL_GUARDED_BY(mutex_);  // by number
  // Packs with space to free, each with a counter that rises with each erasure. Clean removes a pack from this map only
  // if the counter has not changed while it ran.
  std::map<std::shared_ptr<Pack>, uint64_t> untidy_ SHOAL_GUARDED_BY(mutex_);
  // The packs that FindLost checks in turn for a deleted or replaced file.
  std::deque<std::weak_ptr<Pack>> watched_ SHOAL_GUARDED_BY(mutex_);
  // Keeps the last used pack open, since the next Open is likely to need it.
  std::shared_ptr<DiskFile> last_opened_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
