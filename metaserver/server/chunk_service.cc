// ChunkService: assembles the components that manage chunks, and offers them to the rest of the metaserver as
// ChunkHooks.
#include "metaserver/backup/cluster_backups.h"
#include "metaserver/balance/balancer.h"
#include "metaserver/chunks/chunk_settings.h"
#include "metaserver/chunks/load_watch.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/control/adoption.h"
#include "metaserver/control/drops.h"
#include "metaserver/control/inventory.h"
#include "metaserver/control/inventory_judge.h"
#include "metaserver/control/mixed_files.h"
#include "metaserver/control/reconcile.h"
#include "metaserver/control/server_admin.h"
#include "metaserver/control/server_ops.h"
#include "metaserver/control/unknown.h"
#include "metaserver/policy/policy_ops.h"
#include "metaserver/policy/sweeper.h"
#include "metaserver/recovery/bad_replicas.h"
#include "metaserver/recovery/builder.h"
#include "metaserver/recovery/converter.h"
#include "metaserver/recovery/recovery.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/registry/room.h"
#include "metaserver/registry/server_watch.h"
#include "metaserver/server/parts.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/survey/area_watch.h"
#include "metaserver/survey/census.h"
#include "metaserver/survey/fsck.h"
#include "metaserver/survey/placement_check.h"
#include "metaserver/survey/policy_check.h"
#include "metaserver/survey/policy_watch.h"
#include "metaserver/survey/scrub_ops.h"
#include "metaserver/survey/status_ops.h"
#include "metaserver/survey/stop_check.h"
#include "metaserver/survey/top_ops.h"
#include "metaserver/survey/why_ops.h"
#include "metaserver/transfers/part_repair.h"
#include "metaserver/transfers/recall.h"
#include "metaserver/transfers/repair.h"
#include "metaserver/transfers/set_copies.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/writes/clone.h"
#include "metaserver/writes/copy_on_write.h"
#include "metaserver/writes/data_ops.h"
#include "metaserver/writes/make_room.h"
#include "metaserver/writes/overwriters.h"
#include "metaserver/writes/tree_sync.h"
#include "metaserver/writes/truncate.h"

namespace shoal::meta {

namespace {

// The components that keep chunks safe and well placed. Each uses only those declared before it, except through the
// Listener callbacks and the scheduler's conditions.
struct ChunkParts final : ChunkRecords::Listener {
  ChunkParts(Parts& c, ChunkHooks& hooks, std::function<void()> tick)
      : scheduler([this, &c] { return Conditions(c); }),
        background(c.env.loop, c.driver, std::move(tick)),
        servers(background, c.env.options),
        watch(background, c.commit, c.journal, c.sessions, c.mode, servers),
        damage{.doubt_txn = c.commit.submitted()},
        counters(c.env.metrics),
        records(c.journal, servers, damage, c.backups.marks(), *this),
        writers(c.sessions, c.ids, c.busy),
        context(ContextOf(c)),
        load(context),
        builder(context),
        converter(context, builder),
        recovery(context, c.leases, converter),
        bad(context, builder, recovery),
        part_repairer(context, builder, recovery, bad),
        copier(context, recovery, builder),
        repairer(context, recovery, copier, part_repairer, bad),
        recaller(context, recovery, part_repairer, bad),
        drops(context, c.file_system.member_drops, c.backups.marks(), bad, recaller),
        reconciler(context, c.file_system.life.reconciled, recovery, drops),
        unknown(context, c.backups.newest_ns(), c.backups.marks(), reconciler),
        adopter(context, unknown),
        room_maker(context, recovery, copier),
        copy_on_write(context, c.backups.marks(), recovery, copier),
        truncator(context, c.busy, c.leases, recovery, repairer, copy_on_write),
        overwriters(context, c.leases),
        data(context, c.leases, choices, recovery, repairer, room_maker, truncator, copy_on_write, overwriters),
        cloner(context, c.busy, c.leases, c.mode, recovery, copy_on_write, truncator, data),
        tree_sync(context, recovery),
        inventory_judge(context, bad, copier, reconciler, unknown, adopter),
        mixed(context, c.leases, recovery, hooks),
        inventory(context, inventory_judge, mixed, bad, reconciler),
        server_ops(context, c.file_system.unwitnessed, c.env.rpc, c.top, recovery, bad, drops, inventory),
        admin(context, repairer),
        set_copies(context, c.file_system.default_copies, c.leases, repairer),
        chunk_settings(context),
        mover(context, recovery, copier, part_repairer),
        balancer(context, c.database.db(), mover),
        runner(context, recovery),
        sweeper(context, c.database.db(), c.mode, set_copies, balancer, runner),
        policy_ops(context, set_copies, sweeper),
        cluster_backups(context, c.env.metrics, c.database, c.admin_pool, c.backups.marks()) {
    c.applier.Watch(KeyKind::kChunk, &balancer.chunk_watcher());
  }

  ChunkContext ContextOf(Parts& c) {
    const FileSystem& fs = c.file_system;
    return {background, c.env.options, c.driver,  c.store, c.commit,  c.journal,   c.sessions,
            c.hand_in,  c.client_keys, c.primacy, fs.life, fs.totals, fs.policies, fs.default_copies,
            fs.started, servers,       damage,    records, writers,   counters,    scheduler};
  }

  void DropOrdered(ServerId server) override { drops.Noted(server); }
  void RepairOrdered(ChunkId chunk) override { repairer.Add(chunk); }
  void RoomNeeded() override { unknown.LookSoon(); }
  void DropsHeld(int64_t since_ns, uint64_t bytes) override { servers.held_drops().Add(since_ns, bytes); }

  TransferConditions Conditions(const Parts& c) const {
    TransferConditions conditions{.servers_back = !servers.StartingUp(),
                                  .clients_back = c.sessions.AreAllBack(),
                                  .reconciled = c.file_system.life.reconciled,
                                  .policies_paused = c.file_system.policies.paused()};
    balancer.Fill(&conditions);
    return conditions;
  }

  TransferScheduler scheduler;
  Background background;
  Chunkservers servers;
  ServerWatch watch;
  KnownDamage damage;
  ChunkMetrics counters;
  ChunkRecords records;
  ChunkWriters writers;
  const ChunkContext context;
  Choices choices;
  LoadWatch load;
  Builder builder;
  Converter converter;
  Recovery recovery;
  BadReplicas bad;
  PartRepairer part_repairer;
  Copier copier;
  Repairer repairer;
  Recaller recaller;
  DropSender drops;
  Reconciler reconciler;
  UnknownReplicas unknown;
  Adopter adopter;
  RoomMaker room_maker;
  CopyOnWrite copy_on_write;
  Truncator truncator;
  Overwriters overwriters;
  DataOps data;
  Cloner cloner;
  TreeSync tree_sync;
  InventoryJudge inventory_judge;
  MixedFiles mixed;
  Inventory inventory;
  ServerOps server_ops;
  ServerAdmin admin;
  CopiesSetter set_copies;
  ChunkSettings chunk_settings;
  Mover mover;
  Balancer balancer;
  PolicyRunner runner;
  PolicySweeper sweeper;
  PolicyOps policy_ops;
  ClusterBackups cluster_backups;
};

// The components that report on the cluster and check it. Nothing in ChunkParts depends on them.
class Surveys {
 public:
  Surveys(Parts& c, ChunkParts& chunks)
      : thread_(c.env.loop, c.database.db()),
        read_(c.env.metrics.counter("shoal_metaserver_surveyed_chunks_total",
                                    "Chunk records that were read to count copies and losses")),
        moments_(c.commit, thread_),
        census_(chunks.context, moments_, read_),
        checker_(chunks.context, c.env.metrics, chunks.recovery, chunks.bad, chunks.builder),
        status_(chunks.context, c.env.rpc, chunks.recovery, census_),
        why_(chunks.context, chunks.choices),
        fsck_(chunks.context, thread_, chunks.servers, chunks.damage, c.file_system.policies),
        stop_check_(chunks.context, thread_, chunks.context, moments_),
        placement_check_(chunks.context, thread_, chunks.servers, chunks.damage, c.file_system.policies),
        policy_check_(chunks.context, thread_, chunks.sweeper),
        scrub_(chunks.context, checker_, chunks.mixed, thread_),
        areas_(chunks.context, c.env.metrics, c.file_system.areas),
        policies_(chunks.context, c.env.metrics, chunks.sweeper),
        top_(chunks.context, c.env.metrics, c.top, c.mode, c.backups, chunks.cluster_backups, c.scrubber, c.file_system,
             census_, areas_, policies_, status_) {
    c.applier.Watch(KeyKind::kChunk, &moments_);
    c.applier.Watch(KeyKind::kChunk, &census_);
  }

  const Status& health() const { return census_.health(); }

  void Register() {
    status_.Register();
    why_.Register();
    fsck_.Register(pb::FSCK);
    stop_check_.Register(pb::SAFE_TO_STOP);
    placement_check_.Register(pb::CHECK_PLACEMENT);
    policy_check_.Register(pb::CHECK_POLICY);
    scrub_.Register();
    top_.Register();
  }

  void Tick() {
    top_.Tick();
    areas_.Tick();
    census_.Tick();
    fsck_.Tick();
    stop_check_.Tick();
    placement_check_.Tick();
    policy_check_.Tick();
    scrub_.Tick();
  }

 private:
  WalkThread thread_;
  Counter& read_;
  ChunkMoments moments_;
  Census census_;
  ChunkChecker checker_;
  StatusOps status_;
  WhyOps why_;
  FsckMethod fsck_;
  StopMethod stop_check_;
  PlacementMethod placement_check_;
  PolicyMethod policy_check_;
  ScrubOps scrub_;
  AreaWatch areas_;
  PolicyWatch policies_;
  TopOps top_;
};

class ChunkService final : public ChunkHooks {
 public:
  explicit ChunkService(Parts& core)
      : hand_in_(core.hand_in), parts_(core, *this, [this] { Tick(); }), surveys_(core, parts_) {}

  void Register() override {
    parts_.server_ops.Register();
    parts_.inventory.Register();
    parts_.overwriters.Register();
    parts_.data.Register();
    parts_.cloner.Register();
    parts_.admin.Register();
    parts_.set_copies.Register();
    parts_.unknown.Register();
    parts_.balancer.Register();
    parts_.policy_ops.Register();
    parts_.cluster_backups.Register();
    surveys_.Register();
  }

  Task<Status> Start() override {
    CO_TRY(co_await parts_.server_ops.Start());
    CO_TRY(co_await parts_.copy_on_write.Start());
    CO_TRY(co_await parts_.truncator.Start());
    CO_TRY(co_await parts_.overwriters.Start());
    CO_TRY(co_await parts_.set_copies.Start());
    CO_TRY(co_await parts_.balancer.Start());
    parts_.repairer.Start();
    parts_.admin.Start();
    parts_.background.Start();
    co_return Status();
  }

  void Interrupt() override {
    parts_.background.Interrupt();
    parts_.scheduler.EndWaits();  // needed here because Tick does not run while Stop waits for the tasks
  }
  Task<void> Stop() override { return parts_.background.Stop(); }

  Status Truncate(View& view, InodeId id, uint64_t size) override { return parts_.truncator.Truncate(view, id, size); }
  Status ClearEnd(View& view, InodeId id) override { return parts_.truncator.ClearEnd(view, id); }
  Result<bool> GrantFirstChunk(View& view, InodeId id, ChunkId spare, pb::Extent* extent) override {
    return parts_.data.GrantFirstChunk(view, id, spare, extent);
  }
  Status FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                     google::protobuf::RepeatedPtrField<pb::Extent>* extents) override {
    return parts_.data.FillExtents(view, id, inode, max, extents);
  }
  Status OfferExtent(View& view, const pb::Caller& caller, InodeId id,
                     google::protobuf::RepeatedPtrField<pb::Extent>* extents) override {
    return parts_.data.OfferExtent(view, caller, id, extents);
  }
  Status DropExtent(View& view, InodeId id, uint64_t index) override {
    return parts_.records.DropExtent(view, id, index);
  }
  Status Arrive(View& view, InodeId id, InodeId directory, const pb::Storage& former) override {
    return parts_.set_copies.Arrive(view, id, directory, former);
  }
  Status DropReference(View& view, ChunkId chunk) override { return parts_.records.DropReference(view, chunk); }
  Status CheckCanShare() const override { return parts_.copy_on_write.CheckCanShare(); }
  void HoldCuts(bool held) override { parts_.truncator.Hold(held); }
  std::vector<InodeId> FilesBeingCut() const override { return parts_.truncator.FilesBeingCut(); }
  Result<std::vector<uint64_t>> GrantedIndices(View& view, SessionId session, InodeId id) override {
    return parts_.data.GrantedIndices(view, session, id);
  }
  Task<Status> SyncTree(TreeToSync tree) override { return parts_.tree_sync.Sync(tree); }
  uint64_t BytesShort(uint32_t copies) const override {
    return BytesShortOfTenth(parts_.servers, std::max(copies, 1u));
  }
  std::vector<std::string> AddressesOfAbsentServers() const override {
    std::vector<std::string> addresses;
    for (const auto& [id, entry] : parts_.servers.registry().all()) {
      if (!entry.connection || parts_.servers.IsDead(id.value)) addresses.push_back(entry.address);
    }
    return addresses;
  }
  Status Health() const override { return surveys_.health(); }
  void SessionSays(SessionId session, const google::protobuf::RepeatedPtrField<pb::Unreachable>& told,
                   google::protobuf::RepeatedPtrField<std::string>* not_serving) override {
    Chunkservers& servers = parts_.servers;
    if (told.empty() && servers.reach().all_well()) return;
    servers.reach().Say(session, servers.ServersAt(told, not_serving), BootNow());
  }
  void NoteLate(const std::string& address) override { parts_.servers.NoteLate(parts_.servers.LiveServerAt(address)); }
  void FillLeftOut(google::protobuf::RepeatedPtrField<std::string>* addresses) const override {
    parts_.servers.FillLeftOut(addresses);
  }
  void SessionEnded(SessionId session) override { parts_.servers.reach().Forget(session); }

 private:
  void Tick() {
    // Cancel the waiting transfers before the scheduler's Tick below can start any of them.
    if (parts_.background.stopping()) parts_.scheduler.EndWaits();
    parts_.watch.Tick();
    parts_.scheduler.Tick(std::chrono::steady_clock::now(), parts_.servers.registry().live_count(BootNow()));
    if (parts_.background.stopping()) return;
    parts_.server_ops.Tick();
    parts_.load.Tick();
    parts_.drops.Tick(hand_in_.holding());
    // Start no background work while clients replay lost changes, which may show that a chunk is being written.
    if (hand_in_.holding()) return;
    parts_.overwriters.Tick();
    parts_.repairer.Tick();
    parts_.set_copies.Tick();
    parts_.chunk_settings.Tick();
    parts_.bad.Tick();
    surveys_.Tick();
    parts_.unknown.Tick();
    parts_.reconciler.Tick();
    parts_.balancer.Tick();
    parts_.sweeper.Tick();
    parts_.cluster_backups.Tick();
  }

  const HandIn& hand_in_;
  ChunkParts parts_;
  Surveys surveys_;
};

}  // namespace

std::unique_ptr<ChunkHooks> MakeChunkService(Parts& parts) { return std::make_unique<ChunkService>(parts); }

}  // namespace shoal::meta
