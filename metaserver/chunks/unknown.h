// UnknownReplicas: what servers have and no record knows is kept aside, listed, and dropped after a long time.
#pragma once

#include "common/proto/admin.pb.h"
#include "common/proto/control.pb.h"
#include "metaserver/chunks/chunkservers.h"
#include "metaserver/chunks/damage.h"
#include "metaserver/db/options.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"

namespace shoal::meta {

class Background;
class ChunkRecords;
class Reconciler;

// Why a replica is kept. On disk: never reuse a number.
enum class KeptBecause : uint32_t {
  kNoRecord = 1,  // no file has its chunk
  kNewer = 2,     // its version is above the record's
  kOlder = 3,     // below it, and from before a restore
  kSpare = 4,     // another was in its place, but no good one is in reach
  kMoved = 5,     // the record has it at another server
};

// Whether a good replica of the record's version is in reach: its server is connected, and has told since it came that
// it still has it. Without one, any other replica may be all there is of the chunk. A coded chunk needs k such parts.
bool HasGoodReplica(const Chunkservers& servers, const KnownDamage& damage, const pb::ChunkRecord& record);

// One record (UnknownRecord) for each; the time that it is kept counts from when it was found first, over restarts.
// After keep_unknown it becomes an order to drop, unless its chunk has it by then, or has no good replica; a spare one
// does so as soon as there is a good one. Registers META_UNKNOWN. Namespace
// thread; owner: ChunkService.
class UnknownReplicas {
 public:
  UnknownReplicas(Background& background, const MetaServerOptions& options, Driver& driver, Store& store,
                  const Life& life, Chunkservers& servers, const KnownDamage& damage, ChunkRecords& records,
                  Reconciler& reconciler)
      : background_(background),
        options_(options),
        driver_(driver),
        store_(store),
        life_(life),
        servers_(servers),
        damage_(damage),
        records_(records),
        reconciler_(reconciler) {}
  void Register();
  // Parts of operations. Keep: true when it is new.
  Result<bool> Keep(View& view, ServerId server, const pb::ReplicaReport& replica, KeptBecause why);
  Status Forget(View& view, ServerId server, ChunkId chunk, InstanceId instance);
  // Called often: looks for those whose time is over now and then.
  void Tick();
  // The same at once (for tests).
  Task<Status> DropExpired();

 private:
  Task<Result<TxnId>> List(CallInfo info, const pb::MetaUnknownRequest& request, pb::MetaUnknownResponse& response);
  void LookSoon();
  Task<void> Run();
  Status Drop(View& view, const Key& key, int64_t before_ns, size_t* dropped);

  Background& background_;
  const MetaServerOptions& options_;
  Driver& driver_;
  Store& store_;
  const Life& life_;
  Chunkservers& servers_;
  const KnownDamage& damage_;
  ChunkRecords& records_;
  Reconciler& reconciler_;

  SteadyTime next_{};
  Duration pause_{};  // before it
  bool running_ = false;
};

}  // namespace shoal::meta
