// Suspects: the replicas of a data directory that may be old, although they match their checksums.
#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "chunkserver/disk/replica_index.h"
#include "common/base/ids.h"
#include "common/os/files.h"

namespace shoal {

inline constexpr char kSuspectsName[] = "suspects", kDamagedName[] = "damaged";

// A suspect is not read, written, synced or copied until a recovery has made it equal to the other copies. The list is
// kept in DIR/suspects; a name too many there costs one recovery. Owner: the History. Any thread; Load and Save wait
// for the disk, one at a time.
//
// The Disk has a second list of this form, DIR/damaged, whose replicas stay in use.
class Suspects {
 public:
  using Name = std::pair<ChunkId, InstanceId>;

  // kFileTimes: nothing else speaks against it, and chown changes them, too.
  // kTorn: it is not old, but has blocks that are either torn or damaged. Not saved: the next recovery finds it again.
  enum class Sign { kTorn = -1, kFileTimes, kContent };

  explicit Suspects(const char* file_name) : file_name_(file_name) {}
  Suspects() = default;

  std::optional<Sign> Find(const Name& name) const;
  bool Has(const Name& name) const { return Find(name).has_value(); }
  bool empty() const { return size_.load(std::memory_order_relaxed) == 0; }
  // The stronger sign stays.
  void Add(const std::vector<Name>& names, Sign sign = Sign::kContent);
  // It was recovered, or deleted.
  void Remove(const Name& name);

  // How many wait for a recovery, and up to `max` of them, each call going on behind the last one.
  size_t waiting() const;
  std::vector<Name> Next(size_t max);
  // No chunk has it at present: it stays suspect, but waits for nothing, until WantAll.
  void SetUnwanted(const Name& name);
  void WantAll();

  // Adds those of the file that are among `present`. kCorrupt: the file is damaged.
  Status Load(Files& files, const std::string& directory, const ReplicaIndex& present);
  bool was_loaded() const { return loaded_; }
  // Durable when it returns. Nothing is written unless there are new ones, half of the file's are gone, or it is to be
  // `exact`. True: the file names some.
  Result<bool> Save(Files& files, const std::string& directory, bool exact);

 private:
  const char* file_name_ = kSuspectsName;
  std::atomic<bool> loaded_{false};
  std::atomic<size_t> size_{0};  // of both sets
  mutable std::mutex mutex_;     // guards what follows
  std::map<Name, Sign> waiting_, unwanted_;
  Name last_;           // that Next gave
  size_t saved_ = 0;    // names in the file
  bool grown_ = false;  // since it was written
};

}  // namespace shoal
