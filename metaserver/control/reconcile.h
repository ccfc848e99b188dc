// Reconciler: after a restore, what the chunkservers have is brought into the records before anything is served.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class DropSender;
class Recovery;

// A restored state is older than what is on the disks. If one server served by its records while another has not yet
// told that it has a newer version, readers would see both. So no server gets its lease before each that the state
// knows, and each that has registered since, has had its inventory compared to the end (Inventory adopts newer versions
// while it does), or has been away for the grace while the others have every write. Then this is recorded, all are
// released, and their inventories are compared once more, with the records as they are then. Namespace thread; owner:
// ChunkService.
class Reconciler : ChunkContext {
 public:
  Reconciler(const ChunkContext& context, bool& reconciled, Recovery& recovery, DropSender& drops)
      : ChunkContext(context), reconciled_(reconciled), recovery_(recovery), drops_(drops) {}
  // Servers are registered, but serve nothing yet.
  bool Holding() const { return !life_.reconciled; }
  // A chunk's record was given a newer version that servers have, or has an interrupted conversion: its replicas are
  // recovered once they serve.
  void RecoverSoon(ChunkId chunk) { adopted_.insert(chunk); }
  // The server's inventory has come a step further.
  void Advanced(ServerId server) {
    if (!told_.contains(server)) advanced_ = Now();
  }
  // The server's inventory was compared to the end.
  void Told(ServerId server);
  // Called often: ends the hold when it is time.
  void Tick();
  // Names of the servers that are waited for.
  std::vector<std::string> WaitingFor() const;

 private:
  bool AreInventoriesAdvancing() const;
  bool AreFewAbsent() const;
  void CheckHold();
  Task<void> End();
  Task<void> Recover(ChunkId chunk);
  bool& reconciled_;  // that of `life_`, which only this class changes
  Recovery& recovery_;
  DropSender& drops_;

  std::set<ServerId> told_;
  SteadyTime advanced_ = started_;  // the inventory of a server that is waited for
  bool ending_ = false;
  std::set<ChunkId> adopted_;
  size_t running_ = 0;
};

}  // namespace shoal::meta
