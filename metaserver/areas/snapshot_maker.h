// SnapshotMaker: takes snapshots.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "metaserver/ops/namespace.h"
#include "metaserver/sessions/write_pause.h"

namespace shoal::meta {

// Checks `name` for a new snapshot of the directory `area`. Fails with kInvalidArgument or kNameTooLong for a bad name,
// and with kExists if the directory already has a snapshot of that name.
Status CheckSnapshotName(const AreaTable& areas, InodeId area, const std::string& name);

// Takes snapshots. A snapshot is recorded while clients pause their writes, and becomes visible only after the
// chunkservers have synced its data, so that a power cut can't change it. Concurrent requests for different directories
// can share one pause. If a client stalls the pause for one directory, that request is deferred and retried between the
// pauses for other requests. Owner: AreaService; namespace thread.
class SnapshotMaker {
 public:
  // A request for one snapshot.
  struct Order {
    pb::Caller caller;
    InodeId directory;
    std::string name;    // if empty, the name is generated from the time
    uint64_t token = 0;  // lets a retried request find the snapshot that it already created; 0: none
    bool scheduled = false;
    SteadyTime deadline = SteadyTime::max();  // shortens the waits for clients and chunkservers
  };

  SnapshotMaker(Background& background, const Namespace& ns, const AreaTable& areas, WritePause& pause)
      : background_(background), ns_(ns), areas_(areas), pause_(pause) {}

  // Takes a snapshot, and returns its number once it is durable. Fails with kBusy if a client did not pause or a
  // chunkserver did not sync in time; the message names that peer and the file.
  Task<Result<uint64_t>> Take(Order order);
  // Checks the caller's rights, the limits and the name, as Take does. Runs inside an operation.
  Status Check(View& view, const Order& order) const;
  // Makes clients flush the writes that they have buffered in `directory`, without taking a snapshot. Fails with kBusy
  // if a client does not do so in time.
  Task<Status> Flush(pb::Caller caller, InodeId directory);
  // Marks for deletion the unfinished snapshots that a failure or a restart has left behind.
  Task<Status> DiscardUnlisted();
  bool IsWorking() const { return !tokens_.empty(); }

 private:
  struct Pending {
    Order order;
    bool flush_only = false;
    Result<uint64_t> number;
    SteadyTime queued;
    // `began` is the latest transaction when the request was queued; `recorded` is the transaction that recorded the
    // snapshot.
    TxnId began, recorded;
    InodeId blocked_file;  // the file that blocked the request, for the error message
    bool had_long_turn = false;
    bool done = false;  // the request needs no further write pause: it succeeded or failed
  };
  using Batch = std::vector<Pending*>;

  uint64_t TakenBefore(const Order& order) const;
  // Queues `pending` and waits until its write pause has succeeded or failed. Stores the result in `pending->number`.
  Task<void> AwaitPause(Pending* pending);
  Task<void> Work();
  // Pauses the clients' writes and records the snapshots in `batch`. Returns false if the pause timed out.
  Task<bool> RecordBatch(Batch batch);
  Duration TurnOf(const Batch& batch, size_t blocked) const;
  Status Record(View& view, const Batch& batch);
  Task<Status> SyncAndList(const Pending* pending);

  Background& background_;
  const Namespace& ns_;
  const AreaTable& areas_;
  WritePause& pause_;
  Batch waiting_, deferred_;
  std::set<uint64_t> syncing_;      // recorded snapshots whose data is being synced
  bool may_have_abandoned_ = true;  // there may be unfinished snapshots that no request is working on
  bool working_ = false;
  std::multiset<uint64_t> tokens_;  // the retry tokens of the requests in progress
};

}  // namespace shoal::meta
