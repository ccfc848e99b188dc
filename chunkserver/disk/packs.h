// Packs: the small replicas of one data directory, which share files (DIR/packs/NUMBER).
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/disk/pack.h"
#include "chunkserver/disk/replica_index.h"

namespace shoal {

// What a start has found in a data directory. A plain value.
struct FoundReplicas {
  size_t count = 0;  // their names are in the index
  std::vector<ReplicaIndex::Name> parts;
  std::vector<ReplicaIndex::Name> replaced;  // their files were changed by somebody else (History::WasReplaced)
  std::vector<ReplicaIndex::Name> unread;    // the index does not have what their headers say
};

// Keeps in the disk's index which replicas are packed, and where. Each is opened as a DiskFile with the layout of a
// replica file (PackedFile), so ReplicaFile and all above it treat both kinds alike. Where a replica is in a pack and
// has a file of its own, the file counts. Owner: the Disk. Any thread; all but Has may wait for the disk.
class Packs {
 public:
  using Name = std::pair<ChunkId, InstanceId>;

  explicit Packs(Disk& disk) : disk_(disk) {}

  // Once, before all else: reads the slots of all packs, and lists their replicas in the index and in `found`. Both
  // have the replicas with files of their own already.
  Status Load(const std::string& cluster, FoundReplicas* found);
  bool Has(const Name& name) const;
  // kNotFound: it is not packed, or its pack is missing.
  Result<std::unique_ptr<DiskFile>> Open(const Name& name);
  // See Pack::CheckName.
  Status CheckName(const Name& name);

  // An empty file with room for so many blocks. It is in the pack when its header is written, and needs no name synced.
  Result<std::unique_ptr<DiskFile>> Create(const Name& name, uint32_t blocks);
  // The replica has a complete file of its own under its name: makes that name durable, then frees the slot. After an
  // error the next Open tries again.
  Status Release(const Name& name);
  // Frees its slot, if it has one; durably by SyncRemoved. True: it had no file of its own.
  Result<bool> Remove(const Name& name);
  // A pack that fails in this is named once.
  Status SyncRemoved();
  // Looks at a few packs, each call at the next: the replicas of those that are not under their names any more, once.
  std::vector<Name> FindLost();
  // The numbers of all packs, ascending; the replicas of one, in the order in which they lie in it.
  std::vector<uint64_t> Numbers() const;
  Pack::Members MembersOf(uint64_t number);
  // Gives some space of removed replicas back, and deletes empty packs. One call at a time.
  void Clean();

 private:
  // A packed replica. A plain value.
  struct Entry {
    std::shared_ptr<Pack> pack;
    PackPlace place;
    bool released = false;
  };
  // What a start keeps of a slot until it has read the whole pack. A plain value.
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
  Status BeginPack();
  Result<bool> CleanOne(Pack& pack, size_t* holes);

  Disk& disk_;
  std::mutex newest_mutex_;  // guards what follows; taken before any other
  std::shared_ptr<Pack> newest_;
  std::shared_ptr<DiskFile> newest_file_;
  mutable std::mutex mutex_;                          // guards what follows
  std::map<uint64_t, std::shared_ptr<Pack>> packs_;   // by number
  std::map<std::shared_ptr<Pack>, uint64_t> untidy_;  // have something to be cleaned; how often they got more
  std::deque<std::weak_ptr<Pack>> watched_;           // by FindLost, in turn
  std::shared_ptr<DiskFile> last_opened_;             // its neighbours are likely to be next
};

}  // namespace shoal
