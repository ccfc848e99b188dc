// FeedExpiry: deletes the records that a change feed no longer keeps.
#pragma once

#include <map>

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

// Records go from the oldest on: when they are too old, when the feed is too large, and when it has ended. All feeds
// together get a tenth of the metadata's disk, and the largest ones give way. Readers hold nothing back. Owner:
// FeedService; namespace thread.
class FeedExpiry {
 public:
  FeedExpiry(Background& background, const Namespace& ns, const FileSystem& file_system)
      : background_(background), ns_(ns), areas_(file_system.areas), clock_(file_system.life.clock) {}
  void Tick();

 private:
  // `oldest_ns`: the time of its first record, or any earlier one.
  bool IsDue(uint64_t id, const pb::FeedState& feed, int64_t oldest_ns) const;
  void ShareDisk();
  Task<void> Run();
  Task<Status> DropOldest(uint64_t id);

  Background& background_;
  const Namespace& ns_;
  const AreaTable& areas_;
  const ExpiryClock& clock_;
  std::map<uint64_t, int64_t> oldest_ns_;  // by feed, as for IsDue
  uint64_t most_bytes_ = UINT64_MAX;       // of any one feed
  SteadyTime due_{};
};

}  // namespace shoal::meta
