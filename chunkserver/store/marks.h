// Marks: the metaserver's side of the data directories' histories.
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

// Compares each directory with what the metaserver knows of it, tells the metaserver how far they have come since, and
// has their suspects recovered. With a metaserver that knows no marks it does nothing. Lives on the control loop;
// owner: Control.
class Marks {
 public:
  Marks(EventLoop& loop, ReplicaStore& store, std::string server_uuid, std::string name);
  ~Marks();

  // Before each registration, and before a lease that was held back. When it returns, the replicas of a directory that
  // is behind are suspects, and one whose disk is not mounted has failed. kExists: that is so of all, and the server
  // would join as a new one.
  Task<Status> Compare(std::shared_ptr<Connection> connection, bool registered);
  // After a registration; until the connection ends. The mark of a busy disk rises once in `interval`.
  Task<void> Keep(std::shared_ptr<Connection> connection, Duration interval);
  // Ends Keep.
  void Stop();

 private:
  // A data directory. A plain value.
  struct Directory {
    Disk* disk = nullptr;
    bool compared = false;     // by this process
    uint64_t accepted = 0;     // the id of the directory that was at its path before
    History::Position told{};  // and taken
  };
  Task<void> Judge(Directory* directory, const pb::MarksResponse* response);
  Task<void> WentBack(Disk* disk, uint64_t above, bool other);
  Task<void> DoubtTouched(Disk* disk, const pb::DiskMark* known);
  Task<bool> IsConfirmed(Disk* disk);
  Task<void> RefuseUnmounted(Disk* disk, const pb::DiskMark* known);
  // True: there is something to tell.
  bool Fill(pb::MarksRequest* request, std::vector<History::Position>* positions);
  void AddSuspects(pb::MarksRequest* request);
  void Hear(const pb::MarksResponse& response);
  Task<void> Nap(Duration duration);
  void Wake();

  EventLoop& loop_;
  ReplicaStore& store_;
  const std::string server_uuid_, name_;
  std::vector<Directory> directories_;
  std::vector<std::string> findings_;  // not yet taken
  bool supported_ = false;
  bool stopping_ = false;
  uint64_t keeper_ = 0;  // counts the calls of Keep: only the last one goes on
  bool news_ = false;
  SteadyTime suspects_told_;
  std::shared_ptr<OneShot<bool>> nap_;
};

}  // namespace shoal
