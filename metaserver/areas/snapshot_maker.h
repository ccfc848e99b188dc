// SnapshotMaker: takes snapshots.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "metaserver/ops/namespace.h"
#include "metaserver/sessions/write_pause.h"

namespace shoal::meta {

// kInvalidArgument, kNameTooLong; kExists if the area has one of that name.
Status CheckSnapshotName(const AreaTable& areas, InodeId area, const std::string& name);

// A snapshot is recorded in a WritePause, and listed when the chunkservers have synced, so that a power cut can't
// change it. Those that are asked for together share one pause. Owner: AreaService; namespace thread.
class SnapshotMaker {
 public:
  // A plain value.
  struct Order {
    pb::Caller caller;
    InodeId directory;
    std::string name;    // empty: made of the time
    uint64_t token = 0;  // as in CreateSnapshotRequest
    bool scheduled = false;
  };

  SnapshotMaker(Background& background, const Namespace& ns, const AreaTable& areas, const Primacy* primacy,
                WritePause& pause)
      : background_(background), ns_(ns), areas_(areas), primacy_(primacy), pause_(pause) {}

  // Gives its number when it is durable. kBusy: clients or chunkservers did not do their part in time.
  Task<Result<uint64_t>> Take(Order order);
  // Has those deleted that a failure or a restart has left unlisted.
  Task<Status> DiscardUnlisted();
  bool IsWorking() const { return working_; }

 private:
  struct Pending {
    Order order;
    Result<uint64_t> number;
    bool done = false;
  };
  using Batch = std::vector<Pending*>;

  uint64_t TakenBefore(const Order& order) const;
  Status Check(View& view, const Order& order) const;
  Task<void> Work();
  Task<Status> TakeBatch(const Batch* batch);
  Status Record(View& view, const Batch& batch);
  // Of all that are unlisted.
  Task<Status> SetState(pb::SnapshotRecord::State state);

  Background& background_;
  const Namespace& ns_;
  const AreaTable& areas_;
  const Primacy* primacy_;
  WritePause& pause_;
  Batch waiting_;
  bool working_ = false;
  std::multiset<uint64_t> tokens_;  // of orders under way
};

}  // namespace shoal::meta
