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
// change it. Those that are asked for together share one pause. A directory that holds up a pause is deferred,
// and tried again between the pauses of others. Owner: AreaService; namespace thread.
class SnapshotMaker {
 public:
  // A plain value.
  struct Order {
    pb::Caller caller;
    InodeId directory;
    std::string name;    // empty: made of the time
    uint64_t token = 0;  // as in CreateSnapshotRequest
    bool scheduled = false;
    SteadyTime deadline = SteadyTime::max();  // shortens the waits for clients and chunkservers
  };

  SnapshotMaker(Background& background, const Namespace& ns, const AreaTable& areas, const Primacy* primacy,
                WritePause& pause)
      : background_(background), ns_(ns), areas_(areas), primacy_(primacy), pause_(pause) {}

  // Gives its number when it is durable. kBusy: a client or chunkserver did not do its part in time; the message
  // names it and the file.
  Task<Result<uint64_t>> Take(Order order);
  // Takes no snapshot: afterwards the metadata has all that clients had buffered in the directory. Errors as of Take.
  Task<Status> Flush(pb::Caller caller, InodeId directory);
  // Has those deleted that a failure or a restart has left unlisted.
  Task<Status> DiscardUnlisted();
  bool IsWorking() const { return !tokens_.empty(); }

 private:
  struct Pending {
    Order order;
    bool flush_only = false;
    Result<uint64_t> number;
    SteadyTime queued;
    TxnId began, recorded;  // as in TreeToSync
    InodeId blocked_file;   // of an error
    bool had_long_turn = false;
    bool done = false;  // with the pause
  };
  using Batch = std::vector<Pending*>;

  uint64_t TakenBefore(const Order& order) const;
  Status Check(View& view, const Order& order) const;
  // Sets its `number`.
  Task<void> AwaitPause(Pending* pending);
  Task<void> Work();
  // False: some were held up.
  Task<bool> RecordBatch(Batch batch);
  Duration TurnOf(const Batch& batch, size_t blocked) const;
  Status Record(View& view, const Batch& batch);
  Task<Status> SyncAndList(const Pending* pending);

  Background& background_;
  const Namespace& ns_;
  const AreaTable& areas_;
  const Primacy* primacy_;
  WritePause& pause_;
  Batch waiting_, deferred_;
  std::set<uint64_t> syncing_;      // snapshots that an order is about to list
  bool may_have_abandoned_ = true;  // other unlisted ones
  bool working_ = false;
  std::multiset<uint64_t> tokens_;  // of orders under way
};

}  // namespace shoal::meta
