// How DataOps places and records a new chunk.
#include <algorithm>

#include "common/base/clock.h"
#include "common/base/fault_point.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/namespace/viewers.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/writes/data_ops.h"

namespace shoal::meta {
namespace {

// Bytes reserved for a new chunk on each of its servers, until that server next reports its space.
constexpr uint64_t kPromise = 16 << 10;
constexpr Duration kStartRetry = 20ms;

// Whether the metaserver sees both connections come from one machine.
bool ComeFromOneMachine(const Connection& a, const Connection& b) {
  return a.peer_host() == b.peer_host() || (IsOnThisMachine(a) && IsOnThisMachine(b));
}

// Moves a server on the writer's machine to the head of the chain, which saves the data one trip over the network.
void PutLocalFirst(const ServerRegistry& registry, const Session* writer, std::vector<ServerId>* chain) {
  const std::shared_ptr<Connection> client = writer ? writer->connection.lock() : nullptr;
  const auto local = std::ranges::find_if(*chain, [&](ServerId server) {
    const std::shared_ptr<Connection>& connection = registry.Find(server)->connection;
    return client && connection && ComeFromOneMachine(*client, *connection);
  });
  if (local != chain->end()) std::rotate(chain->begin(), local, local + 1);
}

// Returns whether a server in the hot storage class has enough free space for a new chunk that may become large. If a
// chunk fills its server, the writer stalls while the chunk is moved to the cold class. The move frees the space again,
// so without this check the next chunk would be placed on the same server and stall too.
bool HasRoomToGrow(const ServerEntry& entry) {
  const PlacementCandidate space = entry.AsCandidate({});
  // Require room for one chunk. On a small server, cap that at a sixth of the capacity, so that eviction to the cold
  // class (which begins when a fifth is free) begins before this check fails. On a large server, which has many
  // writers, require at least 2% of the capacity.
  const uint64_t for_one_chunk = std::min(kChunkSize + kPlacementReserve, space.capacity / 6);
  return space.free > std::max(for_one_chunk, space.capacity / 50);
}

}  // namespace

// Returns a placement filter that excludes the servers to which the session's client can't connect. Returns no filter
// if that would leave too few servers.
ServerFilter DataOps::ReachedBy(SessionId session, uint32_t copies) const {
  const Session* asker = sessions_.Find(session);
  if (!asker || (!asker->remote && servers_.reach().all_well())) return {};
  ServerFilter reached = [this, session, remote = asker->remote](const ServerEntry& entry) {
    return !(entry.loopback && remote) && servers_.reach().CanReach(session, entry.id);
  };
  if (!servers_.picker().HasCandidates(servers_.MinCopies(copies), BootNow(), reached)) return {};
  return reached;
}

Status DataOps::Place(View& view, uint32_t copies, uint32_t policy, std::vector<ServerId>* out) {
  if (view.again()) {
    TRY_ASSIGN(*out, view.PlacedThen());
    choice_ = Choice::Of(servers_, *out, copies);
    return out->empty() ? Status(Fail(ErrorCode::kNotEnoughServers)) : Status();
  }
  const pb::PolicyRecord& rules = view.file_system().policies.Of(policy);
  const std::string& storage_class = rules.hot();
  const ServerFilter reached = ReachedBy(view.session(), copies);
  auto can_take = [&](const auto& chain) { return servers_.picker().CanTakeChain(chain, BootNow(), reached); };
  auto place = [&] {
    if (rules.keep_small() > 0 && HasTwoClasses(rules)) {
      const ServerFilter suits = [&](const ServerEntry& entry) {
        return (entry.storage_class != storage_class || HasRoomToGrow(entry)) && (!reached || reached(entry));
      };
      if (auto chain = servers_.Place({}, copies, storage_class, suits); chain.size() == copies) return chain;
    }
    return servers_.Place({}, copies, storage_class, reached);
  };
  auto servers = chains_.Place(view.session(), copies, storage_class, Now(), can_take, place);
  if (servers.size() < copies && servers_.StartingUp()) return view.RetryAfter(kStartRetry);
  uint32_t min_copies = servers_.MinCopies(copies);
  if (servers.size() < min_copies) {
    for (ServerId server : PlaceNeeded(servers_, servers, min_copies - servers.size())) servers.push_back(server);
  }
  if (servers.size() < min_copies) {
    view.NotePlaced({});
    return Fail(WhyNoRoom(servers_, servers.size(), min_copies));
  }
  PutLocalFirst(servers_.registry(), sessions_.Find(view.session()), &servers);
  view.NotePlaced(servers);
  choice_ = Choice::Of(servers_, servers, copies);
  *out = std::move(servers);
  return {};
}

// Returns the creation time to record for a new chunk. It comes from the metaserver's clock, not the client's, because
// chunk recovery compares it with the start times of chunkservers.
int64_t DataOps::CreatedNs(const View& view) const {
  const int64_t now = WallClock();
  if (!view.again()) return now;
  const std::chrono::nanoseconds up = std::chrono::steady_clock::now() - started_;
  // The request is a replay, which first ran before this metaserver started, so return no later time than that start.
  return std::min(view.now_ns(), now - up.count());
}

Status DataOps::Allocate(View& view, const pb::Caller& caller, InodeId id, uint64_t index, pb::Extent* out) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  uint32_t copies = CopiesOf(*inode, default_copies_);
  std::vector<ServerId> servers;
  TRY(Place(view, copies, inode->policy(), &servers));
  TRY_ASSIGN(ChunkId chunk, view.NewChunkId());
  TRY_ASSIGN(uint64_t lease, view.NewLease());
  auto* record = view.Put<pb::ChunkRecord>(ChunkKey(chunk));
  record->set_version(1);
  record->set_copies(copies);
  record->set_policy(inode->policy());
  record->set_unsynced(true);
  record->add_writers(caller.session());
  record->set_inode(id.value);
  record->set_index(index);
  record->set_created_ns(CreatedNs(view));
  record->set_lease(lease);  // the fencing token; see ChunkWriters::NeedsFence
  for (ServerId server : servers) {
    TRY_ASSIGN(InstanceId instance, view.NewInstanceId());
    auto* replica = record->add_replicas();
    replica->set_server(server.value);
    replica->set_instance(instance.value);
    auto* by_server = view.Put<pb::ByServerRecord>(ByServerKey(server, chunk));
    by_server->set_instance(instance.value);
    by_server->set_version(1);
    // If this request is being replayed after a metaserver crash, the chunkserver may already have reported this
    // replica, which was then recorded as belonging to no known chunk. Delete that record.
    if (view.again()) view.Delete(UnknownKey(server, chunk, instance));
  }
  FAULT_POINT("allocate:placed");
  if (servers.size() < copies) records_.PutWork(view, chunk);
  view.Put<pb::ExtentRecord>(ExtentKey(id, index))->set_chunk(chunk.value);
  auto* changed = view.MutableInode(id);
  bool first = changed->extents() == 0;
  changed->set_extents(changed->extents() + 1);
  TRY(FillFor(view, caller, id, chunk, index, *record, lease, out));
  choice_.chunk = chunk;
  view.OnApplied([this, id, index, first, choice = choice_, servers = std::move(servers)](TxnId) {
    FAULT_POINT("allocate:submitted");
    unsynced_.Marked(id, index, first);
    choices_.Note(choice);
    for (ServerId server : servers) servers_.registry().Promise(server, kPromise);
  });
  return {};
}

// Returns whether the preallocated chunk `spare` can become the first chunk of `file`. It must be unwritten, list the
// calling session as a writer, belong to an empty unlinked file, and match what Allocate would create for `file`.
Result<bool> DataOps::SuitsAsSpare(View& view, const pb::InodeRecord& file, ChunkId spare) const {
  TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(spare));
  if (!record || record->written() || record->torn() || !HasWriter(*record, view.session())) return false;
  const InodeId holder(record->inode());
  TRY_ASSIGN(const pb::InodeRecord* unnamed, view.GetInode(holder));
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(holder, record->index()));
  if (!unnamed || unnamed->nlink() > 0 || unnamed->size() > 0 || !extent || extent->chunk() != spare.value)
    return false;
  TRY_ASSIGN(const bool sealed, IsSealed(view, holder, *extent, *record));
  // A request that is replayed after a metaserver crash skips the checks below, because a recovery may have changed the
  // chunk since the first execution.
  if (sealed || view.again()) return !sealed;
  return record->version() == 1 && !record->pending_version() && !writers_.NeedsFence(*record) &&
         !view.caller().late() && record->policy() == file.policy() &&
         record->copies() == CopiesOf(file, default_copies_) &&
         servers_.picker().CanTakeChain(HoldersOf(*record), BootNow(), ReachedBy(view.session(), record->copies()));
}

Result<bool> DataOps::TakeSpare(View& view, InodeId id, ChunkId spare, pb::Extent* out) {
  TRY_ASSIGN(const bool suits, SuitsAsSpare(view, *view.MutableInode(id), spare));
  if (!suits && !view.again()) return false;
  // A replay after a metaserver crash must take the spare chunk only if the original execution did. A replay is given
  // the ids that the original used, in order. If the original allocated a new chunk instead, the next id is a server's,
  // not a lease's, so NewLease fails and this returns false.
  const Result<uint64_t> lease = view.NewLease();
  if (!lease) return view.again() ? Result<bool>(false) : Fail(lease.error());
  if (!suits) return Fail(ErrorCode::kStale, fmt::format("the spare chunk {:016x} is gone", spare.value));
  pb::ChunkRecord* record = view.MutableChunk(spare);
  const InodeId holder(record->inode());
  const uint64_t index = record->index();
  view.Delete(ExtentKey(holder, index));
  pb::InodeRecord* unnamed = view.MutableInode(holder);
  unnamed->set_extents(unnamed->extents() - 1);
  view.Put<pb::ExtentRecord>(ExtentKey(id, 0))->set_chunk(spare.value);
  view.MutableInode(id)->set_extents(1);
  record->set_inode(id.value);
  record->set_index(0);
  record->set_unsynced(true);
  TRY(FillFor(view, view.caller(), id, spare, 0, *record, *lease, out));
  view.OnApplied([this, id, holder, index](TxnId) {
    unsynced_.Cleared(holder, index);
    unsynced_.Marked(id, 0, true);
  });
  return true;
}

Result<bool> DataOps::GrantFirstChunk(View& view, InodeId id, ChunkId spare, pb::Extent* extent) {
  // While the chunkservers are still registering, an asynchronous create gets no first chunk. Waiting for them would
  // also block the client's later requests.
  if (view.caller().early() && !view.again() && servers_.StartingUp()) return false;
  if (spare) {
    TRY_ASSIGN(const bool taken, TakeSpare(view, id, spare, extent));
    if (taken) return true;
  }
  Status granted = Allocate(view, view.caller(), id, 0, extent);
  if (granted) return true;
  if (view.abandoned()) return Fail(granted.error());
  extent->Clear();
  return false;
}

}  // namespace shoal::meta
