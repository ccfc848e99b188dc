// AreaService: puts trash, quotas and snapshots together.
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

// It adds past records and usage to every operation, answers the requests of areas.proto but CLONE_RANGE, and does the
// background work. Owner: Core; namespace thread.
class AreaService final : public Component {
 public:
  AreaService(const Environment& env, const Namespace& ns, FileSystem& file_system, const Primacy* primacy,
              Journal& journal, const HandIn& hand_in, ClientKeys& client_keys, leveldb::DB* db);

  void Register() override;
  Task<Status> Start() override;
  void Interrupt() override { background_.Interrupt(); }
  Task<void> Stop() override { return background_.Stop(); }

 private:
  // Work that is begun again a while after it has ended.
  struct Chore {
    const char* name;
    std::function<Task<Status>()> run;
    SteadyTime due{};
  };

  void Tick();
  Task<Status> NoteTime();
  Task<void> Run(Chore* chore);
  bool IsQuotaNearForOldClients() const;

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
  TxnId seen_txn_;  // at the last tick
};

}  // namespace shoal::meta
