// EngineImpl: the parts of an Engine together.
#pragma once

#include <memory>
#include <utility>

#include "client/ahead.h"
#include "client/closed_files.h"
#include "client/core.h"
#include "client/early.h"
#include "client/engine.h"
#include "client/fsync.h"
#include "client/lease_keeper.h"
#include "client/locator.h"
#include "client/locks.h"
#include "client/loss_check.h"
#include "client/name_changes.h"
#include "client/open_files.h"
#include "client/reader.h"
#include "client/small_files.h"
#include "client/sync_all.h"
#include "client/write_admission.h"
#include "client/writer.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// See Engine, whose operations use these parts; each part knows those above it. Owner: the Engine; lives on its loop.
class EngineImpl {
 public:
  EngineImpl(EventLoop& loop, ClientOptions options, Metrics& metrics);
  Task<Status> Start();
  Task<Status> Stop(Duration timeout);
  InodeId root() const { return root_; }

  Core core;
  Locator locator{core};
  Writer writer{core, locator};
  ClosedFiles closed{core, writer};
  Reader reader{core, locator, writer};
  OpenFiles opens{core, locator};
  Locks locks{core};
  LeaseKeeper leases{core, writer, opens, locks};
  SmallFiles small_files{core, reader, leases};
  NameChanges names{core};
  Ahead ahead{core};
  EarlyOperations early{core, opens, leases, names};
  WriteAdmission admission{core, writer, opens, leases};
  LossCheck losses{core, locator, writer, reader};
  Fsync fsync{core, locator, writer, losses};
  SyncAll sync_all{core, losses};

 private:
  Task<Status> FindRoot();
  Task<void> TryUnreached(std::string address);
  void ArmTick();
  // What the session must know when it is opened or resumed.
  void FillOpen(pb::OpenSessionRequest& request);
  // Browse-only mode begins or ends. Answered when all is written out.
  void HearMode(Request request);
  Task<void> WriteOut(Request request);

  InodeId root_ = kRootInode;
  uint32_t key_ = 0;   // serial number of the client's key; 0: it has the cluster's
  Status key_allows_;  // an error with a key that is read-only
  std::unique_ptr<EventLoop::Timer> tick_;
};

}  // namespace shoal::client
