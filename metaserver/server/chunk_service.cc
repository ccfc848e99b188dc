// ChunkService: puts the parts of the chunks' side together behind ChunkHooks.
#include "common/base/log.h"
#include "metaserver/balance/balancer.h"
#include "metaserver/chunks/bad_replicas.h"
#include "metaserver/chunks/data_ops.h"
#include "metaserver/chunks/drops.h"
#include "metaserver/chunks/reconcile.h"
#include "metaserver/chunks/recovery.h"
#include "metaserver/chunks/repair.h"
#include "metaserver/chunks/room.h"
#include "metaserver/chunks/server_admin.h"
#include "metaserver/chunks/server_ops.h"
#include "metaserver/chunks/set_copies.h"
#include "metaserver/chunks/state.h"
#include "metaserver/chunks/truncate.h"
#include "metaserver/chunks/unknown.h"
#include "metaserver/sessions/client_ops.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/lock_ops.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/survey/fsck.h"
#include "metaserver/survey/loss_watch.h"
#include "metaserver/survey/placement_check.h"
#include "metaserver/survey/scrub_ops.h"
#include "metaserver/survey/status_ops.h"
#include "metaserver/survey/stop_check.h"
#include "metaserver/survey/top_ops.h"
#include "metaserver/survey/why_ops.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/mode.h"

namespace shoal::meta {
namespace {

constexpr Duration kChunkTick = 100ms;
constexpr uint64_t kGathered = 128 << 20;  // more than a client holds back of what was written
constexpr uint64_t kUnheard = 2ull << 30;  // more than a chunkserver takes in until clients have heard how full it is

class ChunkService final : public ChunkHooks {
 public:
  explicit ChunkService(MetaContext& context)
      : state_(context),
        recovery_(state_),
        repairer_(state_),
        drops_(state_),
        bad_(state_),
        losses_(state_),
        unknown_(state_),
        reconciler_(state_),
        truncator_(state_),
        servers_(state_),
        admin_(state_),
        inventory_(state_),
        data_(state_, truncator_),
        status_(state_, losses_),
        why_(state_),
        walks_(context.loop),
        fsck_(state_, walks_),
        stop_check_(state_, walks_),
        placement_check_(state_, walks_),
        scrub_(state_, walks_),
        top_(state_, losses_, walks_),
        locks_(state_),
        clients_(state_, locks_),
        copies_(state_),
        balancer_(state_) {
    state_.recovery = &recovery_;
    state_.repairer = &repairer_;
    state_.drops = &drops_;
    state_.bad = &bad_;
    state_.unknown = &unknown_;
    state_.reconciler = &reconciler_;
    state_.registry.OnChange([this](ServerId id) {
      NoteDeath(id);
      if (!spacious_) LookAtRoom();  // else each write would wait for its replicas until the next tick
      ServersMayHaveChanged();
    });
  }

  void UseDatabase(leveldb::DB* db) override {
    walks_.UseDatabase(db);
    balancer_.UseDatabase(db);
  }

  void Register() override {
    servers_.Register();
    inventory_.Register();
    data_.Register();
    status_.Register();
    why_.Register();
    admin_.Register();
    fsck_.Register(pb::FSCK);
    stop_check_.Register(pb::SAFE_TO_STOP);
    placement_check_.Register(pb::CHECK_PLACEMENT);
    scrub_.Register();
    top_.Register();
    locks_.Register();
    clients_.Register();
    copies_.Register();
    unknown_.Register();
    balancer_.Register();
  }

  Task<Status> Start() override {
    CO_TRY(co_await servers_.Start());
    CO_TRY(co_await truncator_.Start());
    CO_TRY(co_await copies_.Start());
    CO_TRY(co_await balancer_.Start());
    repairer_.Start();
    admin_.Start();
    ArmTick();
    co_return Status();
  }

  Task<void> Stop() override {
    state_.stop = true;
    timer_.reset();
    locks_.Stop();
    balancer_.Stop();
    state_.changed.WakeAll();
    while (state_.tasks.size() > 0) {  // some wait again before they look
      state_.changed.WakeAll();
      co_await state_.context.loop.Sleep(1ms);
    }
    co_await state_.tasks.Join();
    ArmTick();  // tasks of the driver may still wait for `changed`
  }

  Status Truncate(View& view, InodeId id, uint64_t size) override { return truncator_.Truncate(view, id, size); }
  Result<bool> GrantFirstChunk(View& view, InodeId id, pb::Extent* extent) override {
    return data_.GrantFirstChunk(view, id, extent);
  }
  Status FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                     google::protobuf::RepeatedPtrField<pb::Extent>* extents) override {
    return data_.FillExtents(view, id, inode, max, extents);
  }
  Status OfferExtent(View& view, InodeId id, google::protobuf::RepeatedPtrField<pb::Extent>* extents) override {
    return data_.OfferExtent(view, id, extents);
  }
  Status DropExtent(View& view, InodeId id, uint64_t index) override {
    return DropExtentRecords(view, state_, id, index);
  }
  Status Health() const override { return losses_.health(); }
  bool Spacious() const override { return spacious_; }
  void SessionSays(SessionId session, const google::protobuf::RepeatedPtrField<pb::Unreachable>& told,
                   google::protobuf::RepeatedPtrField<std::string>* not_serving) override {
    if (told.empty() && state_.reach.all_well()) return;
    state_.reach.Say(session, state_.ServersAt(told, not_serving), state_.now());
  }
  void SessionEnded(SessionId session) override {
    state_.reach.Forget(session);
    locks_.SessionEnded(session);
  }
  void SessionOpened(SessionId session, const pb::OpenSessionRequest& request, bool resumed) override {
    locks_.SessionOpened(session, request, resumed);
  }
  Task<void> LocksChecked() override { return locks_.AwaitChecks(); }

 private:
  void ServersMayHaveChanged() {
    state_.EndDeadCalls();
    state_.changed.WakeAll();
  }
  void NoteDeath(ServerId id) {
    const ServerEntry* entry = state_.registry.Find(id);
    if (!entry || !state_.IsDead(id.value)) {
      dead_.erase(id);
    } else if (dead_.insert(id).second) {
      Journal& journal = *state_.context.journal;
      journal.Note({.kind = EventKind::kServerDead,
                    .text = fmt::format(
                        "chunkserver {} ({}) is dead: {}", id.value, entry->name,
                        entry->ended ? "its process has ended" : "it sent no heartbeat before its lease expired"),
                    .server = id,
                    .cause = entry->registered_here && !entry->connection ? journal.About(id) : 0});
    }
  }
  // Spacious: clients can't write more than there is room for before they hear that it is so no longer.
  void LookAtRoom() {
    auto needed = [this](uint64_t bytes) { return spacious_ ? bytes : bytes + bytes / 4; };  // it does not come and go
    const uint64_t gathered = state_.context.sessions->all().size() * kGathered;
    // Any directory may want more copies than the root.
    const bool spacious =
        state_.context.commit->health().has_value() &&
        IsRoomSure(SureRooms(state_), state_.MinCopies(UINT32_MAX), needed(gathered), needed(kUnheard));
    if (std::exchange(spacious_, spacious) != spacious) state_.context.mode->Changed();
  }
  void ArmTick() {
    timer_ = state_.context.loop.RunAfter(kChunkTick, [this] { Tick(); });
  }
  void Tick() {
    state_.registry.Tick(state_.now());
    LookAtRoom();
    ServersMayHaveChanged();
    if (!state_.stopping()) {
      drops_.Tick();
    }
    // What was handed in may say that a chunk is being written.
    if (!state_.stopping() && !state_.context.hand_in->holding()) {
      repairer_.Tick();
      top_.Tick();
      copies_.Tick();
      bad_.Tick();
      losses_.Tick();
      fsck_.Tick();
      stop_check_.Tick();
      placement_check_.Tick();
      scrub_.Tick();
      unknown_.Tick();
      reconciler_.Tick();
      balancer_.Tick();
    }
    if (state_.stopping()) locks_.Stop();
    ArmTick();
  }

  ChunkState state_;
  Recovery recovery_;
  Repairer repairer_;
  DropSender drops_;
  BadReplicas bad_;
  LossWatch losses_;
  UnknownReplicas unknown_;
  Reconciler reconciler_;
  Truncator truncator_;
  ServerOps servers_;
  ServerAdmin admin_;
  Inventory inventory_;
  DataOps data_;
  StatusOps status_;
  WhyOps why_;
  WalkThread walks_;
  FsckMethod fsck_;
  StopMethod stop_check_;
  PlacementMethod placement_check_;
  ScrubOps scrub_;
  TopOps top_;
  LockOps locks_;
  ClientOps clients_;
  CopiesSetter copies_;
  Balancer balancer_;
  std::set<ServerId> dead_;  // noted as such
  bool spacious_ = false;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace

std::unique_ptr<ChunkHooks> MakeChunkService(MetaContext& context) { return std::make_unique<ChunkService>(context); }

}  // namespace shoal::meta
