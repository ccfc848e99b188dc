// AreaService: the metaserver component that owns and connects the code for trash, quotas and snapshots.
#pragma once

#include "metaserver/areas/area_ops.h"
#include "metaserver/areas/changes.h"
#include "metaserver/areas/owner_ops.h"
#include "metaserver/areas/snapshot_ops.h"
#include "metaserver/areas/snapshot_schedule.h"
#include "metaserver/areas/trash_expiry.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/hand_in.h"

namespace shoal::meta {

// Adds a final step to every operation that changes metadata, which updates quota usage and saves the old records that
// snapshots need. Also answers the requests about trash, quotas and snapshots, and runs their background tasks. Owner:
// Core; runs on the namespace thread.
class AreaService final : public Component {
 public:
  AreaService(const Environment& env, const Namespace& ns, FileSystem& file_system, Journal& journal,
              const HandIn& hand_in, ClientKeys& client_keys, leveldb::DB* db);

  void Register() override;
  Task<Status> Start() override;
  void Interrupt() override { background_.Interrupt(); }
  Task<void> Stop() override { return background_.Stop(); }

 private:
  // A recurring background task. It is started again a short while after each run ends.
  struct Chore {
    const char* name;
    std::function<Task<Status>()> run;
    SteadyTime due{};
  };

  void Tick();
  Task<Status> NoteTime();
  Task<void> Run(Chore* chore);

  const Namespace& ns_;
  const AreaTable& areas_;
  ExpiryClock& clock_;
  const HandIn& hand_in_;
  ClientKeys& client_keys_;
  Background background_;
  ClientCalls clients_;
  CreditLedger credit_;
  FirstCount first_count_;
  AreaOps area_ops_;
  OwnerOps owner_ops_;
  TrashExpiry trash_expiry_;
  WritePause pause_;
  SnapshotMaker maker_;
  SnapshotSchedules schedules_;
  SnapshotOps snapshot_ops_;
  ChangeOps change_ops_;
  std::vector<Chore> chores_;
  Chore noting_time_{"noting the time", [this] { return NoteTime(); }};
  TxnId seen_txn_;  // the newest submitted transaction at the previous Tick
};

}  // namespace shoal::meta
