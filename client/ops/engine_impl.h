// EngineImpl: holds the components that implement an Engine.
#pragma once

#include <memory>
#include <utility>

#include "client/cache/early.h"
#include "client/cache/file_prefetcher.h"
#include "client/cache/lease_keeper.h"
#include "client/cache/locks.h"
#include "client/cache/metadata_prefetcher.h"
#include "client/cache/name_changes.h"
#include "client/cache/open_files.h"
#include "client/engine.h"
#include "client/ops/access_times.h"
#include "client/ops/snapshot_lists.h"
#include "client/ops/succession.h"
#include "client/ops/write_admission.h"
#include "client/ops/write_pause.h"
#include "client/read/reader.h"
#include "client/state/core.h"
#include "client/state/locator.h"
#include "client/state/pin.h"
#include "client/sync/fsync.h"
#include "client/sync/loss_check.h"
#include "client/sync/own_sync.h"
#include "client/sync/sync_all.h"
#include "client/write/closed_files.h"
#include "client/write/writer.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

class DiskCache;

// The implementation behind Engine, whose methods use these components. They are declared in order of dependency,
// lowest first. Owned by the Engine, and used on its event loop.
class EngineImpl final : private SessionListener {
 public:
  EngineImpl(EventLoop& loop, ClientOptions options, Metrics& metrics);
  ~EngineImpl();
  Task<Status> Start(Engine& engine);
  Task<Status> Stop(Duration timeout);
  Task<Result<Inheritance>> Succeed();
  void Proceed();
  void Abandon();
  InodeId root() const { return root_; }
  InodeId key_root() const { return key_root_; }
  void OnRefused(Engine::Renew renew) { renew_ = std::move(renew); }

  LockFence* fence = nullptr;  // null unless the engine serves a mount
  Core core;
  Locator locator{core};
  Writer writer{core, locator};
  ClosedFiles closed{core, writer};
  Reader reader{core, locator, writer};
  std::unique_ptr<DiskCache> disk_cache;  // null if there is no disk cache
  OpenFiles opens{core, locator};
  Locks locks{core};
  LossCheck losses{core, locator, writer, reader};
  Fsync fsync{core, locator, writer, losses};
  RecallSync recall_sync{core, fsync};
  MappedStores stores{core, writer, reader};
  LeaseKeeper leases{core, writer, stores, opens, locks, recall_sync};
  NameChanges names{core};
  MetadataPrefetcher ahead{core, locator, leases};
  FilePrefetcher small_files{core, reader, leases, ahead};
  SnapshotLists lists{core};
  Engine::FindTops find_tops;
  SpareChunks spares{core, locator, opens};
  AsyncOperations early{core, opens, leases, names, spares};
  WriteAdmission admission{core, writer, stores, opens, leases};
  WritePause pause{core, writer};
  SyncAll sync_all{core, losses};
  OwnSync own_sync{core, writer, fsync, sync_all};
  AccessTimes atimes{core};
  Succession succession{*this, core};

 private:
  Task<Status> FindRoot(Engine& engine);
  void ArmTick();
  void Interrupt();
  void InterruptWhenStalled(Duration patience, SteadyTime since);

  // ---- SessionListener; defined in session_events.cc ----
  void FillOpen(pb::OpenSessionRequest& request) override;
  void HearRights(const pb::ClientRights& rights) override;
  void LocksLost(const pb::OpenSessionResponse& response) override;
  Task<void> FenceFormerHolders() override;
  LockFence* RaisedFence() override;
  void Resumed() override;
  void LeasesLost(bool certain) override;
  void ChangesLost(const std::set<InodeId>& inodes) override;
  void AmendOutdated(pb::Method method, google::protobuf::MessageLite& request) override;
  void HearRecall(Request request) override;
  void HearMode(Request request) override;
  void HearPause(Request request) override;
  void HearCreditRecall(Request request) override;
  void FillKeepAlive(pb::KeepAliveRequest& request) override;
  void HearKeepAlive(const pb::KeepAliveResponse& response) override;
  bool IsClosed(InodeId inode) const override;
  bool Disowns(InodeId inode) override { return leases.Disown(inode); }
  bool HandsBack(InodeId file) override { return leases.ConfirmHandBack(file); }
  Task<std::shared_ptr<const Cred>> RenewCredentials(const Cred& refused) override;
  Task<std::vector<InodeId>> TopsOf(const Cred& refused) override;
  using Hear = void (EngineImpl::*)(Request);
  void Postpone(Hear hear, Request request) { postponed_.emplace_back(hear, std::move(request)); }
  Task<void> WriteOut(Request request);
  Task<void> ReturnCredit(Request request);
  Task<void> TryUnreached(std::string address);

  InodeId root_ = kRootInode, key_root_ = kRootInode;
  uint32_t key_ = 0;   // serial number of the client's access key; 0 if it uses the cluster key
  Status key_allows_;  // an error if the client's access key is read-only
  Engine::Renew renew_;
  // Requests from the metaserver that arrived while this process was taking over a mount. They are handled by Proceed.
  std::vector<std::pair<Hear, Request>> postponed_;
  std::unique_ptr<EventLoop::Timer> tick_, stall_timer_;
};

}  // namespace shoal::client
