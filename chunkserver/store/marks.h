// Marks: exchanges the data directories' write progress counters (marks) with the metaserver, to detect old copies.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "chunkserver/store/store.h"
#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"

namespace shoal::pb {
class DiskMark;
class MarksRequest;
class MarksResponse;
}  // namespace shoal::pb

namespace shoal {

// Compares each data directory with the metaserver's record of it, reports the directory's mark (its write progress
// counter), and requests recoveries for replicas that may be outdated. Does nothing if the metaserver does not support
// marks. Owned by Control and used on its loop.
class Marks {
 public:
  Marks(EventLoop& loop, ReplicaStore& store, std::string server_uuid, std::string name);
  ~Marks();

  // Compares the data directories with the metaserver's records. Keeps the replicas of an outdated directory from being
  // used until they are recovered, and marks a directory as failed if its disk is not mounted. Returns kExists if all
  // directories have failed and the server would join as a new one. Call before each registration, and before renewing
  // the server's lease if it is not valid.
  Task<Status> Compare(std::shared_ptr<Connection> connection, bool registered);
  // Reports write progress and possibly outdated replicas to the metaserver until the connection ends. Call after
  // registering. A busy directory's progress counter is normally raised once per `interval`.
  Task<void> Keep(std::shared_ptr<Connection> connection, Duration interval);
  // Makes the running Keep coroutine return.
  void Stop();

 private:
  // The reporting state of one data directory.
  struct Directory {
    Disk* disk = nullptr;
    bool compared = false;  // this process has compared the directory with the metaserver's record of it
    // If the metaserver has another directory on record at this path, that directory's id. It keeps the mismatch from
    // being handled twice.
    uint64_t accepted = 0;
    History::Position told{};  // the directory's write progress as the metaserver last acknowledged it
  };
  Task<void> Judge(Directory* directory, const pb::MarksResponse* response);
  Task<void> WentBack(Disk* disk, uint64_t above, bool other);
  Task<void> DoubtTouched(Disk* disk, const pb::DiskMark* known);
  Task<bool> IsConfirmed(Disk* disk);
  Task<void> RefuseUnmounted(Disk* disk, const pb::DiskMark* known);
  // Fills `request` with the directories' write progress, warnings and possibly outdated replicas, and appends each
  // directory's progress to `positions`. Returns whether there is anything new to send.
  bool Fill(pb::MarksRequest* request, std::vector<History::Position>* positions);
  void AddSuspects(pb::MarksRequest* request);
  void Hear(const pb::MarksResponse& response);
  Task<void> Nap(Duration duration);
  void Wake();

  EventLoop& loop_;
  ReplicaStore& store_;
  const std::string server_uuid_, name_;
  std::vector<Directory> directories_;
  std::vector<std::string> findings_;  // warnings for the operator that the metaserver has not acknowledged yet
  bool stopping_ = false;
  uint64_t keeper_ = 0;  // number of Keep calls so far; a Keep coroutine returns once a later one has started
  bool news_ = false;
  SteadyTime suspects_told_;
  std::shared_ptr<OneShot<bool>> nap_;
};

}  // namespace shoal
