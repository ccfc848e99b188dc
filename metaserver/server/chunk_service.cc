// ChunkService: puts the parts of the chunks' side together behind ChunkHooks.
#include "metaserver/balance/balancer.h"
#include "metaserver/chunks/adoption.h"
#include "metaserver/chunks/bad_replicas.h"
#include "metaserver/chunks/builder.h"
#include "metaserver/chunks/clone.h"
#include "metaserver/chunks/converter.h"
#include "metaserver/chunks/copy_on_write.h"
#include "metaserver/chunks/data_ops.h"
#include "metaserver/chunks/drops.h"
#include "metaserver/chunks/inventory.h"
#include "metaserver/chunks/make_room.h"
#include "metaserver/chunks/metrics.h"
#include "metaserver/chunks/part_repair.h"
#include "metaserver/chunks/recall.h"
#include "metaserver/chunks/reconcile.h"
#include "metaserver/chunks/records.h"
#include "metaserver/chunks/recovery.h"
#include "metaserver/chunks/repair.h"
#include "metaserver/chunks/room.h"
#include "metaserver/chunks/server_admin.h"
#include "metaserver/chunks/server_ops.h"
#include "metaserver/chunks/server_watch.h"
#include "metaserver/chunks/set_copies.h"
#include "metaserver/chunks/tree_sync.h"
#include "metaserver/chunks/truncate.h"
#include "metaserver/chunks/unknown.h"
#include "metaserver/chunks/writers.h"
#include "metaserver/policy/policy_ops.h"
#include "metaserver/policy/sweeper.h"
#include "metaserver/server/parts.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/survey/area_watch.h"
#include "metaserver/survey/fsck.h"
#include "metaserver/survey/loss_watch.h"
#include "metaserver/survey/placement_check.h"
#include "metaserver/survey/policy_check.h"
#include "metaserver/survey/policy_watch.h"
#include "metaserver/survey/scrub_ops.h"
#include "metaserver/survey/status_ops.h"
#include "metaserver/survey/stop_check.h"
#include "metaserver/survey/top_ops.h"
#include "metaserver/survey/why_ops.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {

namespace {

// What keeps chunks safe and in their places. Each part uses only those above it, but for the Listener.
struct ChunkParts final : ChunkRecords::Listener {
  ChunkParts(Parts& c, std::function<void()> tick)
      : background(c.env.loop, c.driver, std::move(tick)),
        servers(background, c.env.options, c.file_system.started),
        watch(background, c.commit, c.journal, c.sessions, c.mode, servers),
        damage{.doubt_txn = c.commit.submitted()},
        counters(c.env.metrics),
        records(c.journal, servers, damage, *this),
        writers(c.sessions, c.ids, c.busy),
        builder(c.driver, servers, damage, counters, records),
        converter(background, c.driver, c.journal, c.sessions, servers, damage, counters, records, writers, builder),
        recovery(background, c.env.options, c.driver, c.commit, c.journal, c.sessions, c.file_system.life, servers,
                 damage, counters, records, converter),
        bad(background, c.driver, c.journal, damage, records, builder, recovery),
        part_repairer(background, c.driver, c.journal, servers, damage, counters, records, builder, recovery, bad),
        copier(c.driver, servers, damage, counters, recovery, builder),
        repairer(background, c.env.options, c.driver, c.store, c.journal, c.file_system.life, servers, damage, counters,
                 records, writers, recovery, copier, part_repairer, bad),
        recaller(background, c.driver, recovery, part_repairer, bad),
        drops(background, c.env.options, c.driver, c.store, c.commit, c.file_system.life, servers, damage, counters,
              bad, repairer, recaller),
        reconciler(background, c.env.options, c.driver, c.file_system.life, c.file_system.started, servers, recovery,
                   drops),
        unknown(background, c.env.options, c.backups.newest_ns(), c.driver, c.store, c.journal, c.file_system.life,
                servers, damage, records, reconciler),
        adopter(c.primacy, servers, damage, records, unknown),
        room_maker(c.driver, servers, recovery, copier),
        copy_on_write(background, c.env.options, c.backups.marks(), c.driver, c.store, c.file_system.life, servers,
                      records, writers, recovery, copier),
        truncator(background, c.driver, c.store, c.busy, c.sessions, c.file_system.life, servers, records, writers,
                  recovery, repairer, copy_on_write),
        data(background, c.driver, c.store, c.commit, c.sessions, c.leases, c.client_keys, c.file_system.life,
             c.file_system.default_copies, c.file_system.started, servers, damage, choices, records, writers, recovery,
             repairer, room_maker, truncator, copy_on_write),
        cloner(background, c.driver, c.store, c.commit, c.busy, c.sessions, c.leases, c.primacy, records, writers,
               recovery, copy_on_write, truncator, data),
        tree_sync(background, c.driver, c.store, servers, damage, recovery),
        server_ops(background, c.env.options, c.env.rpc, c.driver, c.store, c.commit, c.journal, c.top, c.hand_in,
                   c.client_keys, c.file_system.life, servers, counters, recovery, bad, repairer, drops),
        inventory(background, c.driver, c.store, c.journal, c.file_system.life, servers, damage, counters, records, bad,
                  copier, reconciler, unknown, adopter),
        admin(background, c.driver, c.store, c.journal, c.client_keys, servers, damage, repairer),
        set_copies(background, c.driver, c.store, c.journal, c.file_system.default_copies, servers, repairer),
        mover(background, c.driver, c.journal, c.file_system.policies, servers, recovery, copier, part_repairer),
        balancer(background, c.env.options, c.driver, c.store, c.commit, c.journal, c.file_system.totals,
                 c.file_system.default_copies, c.file_system.policies, servers, repairer, mover),
        runner(background, c.env.options, c.driver, c.file_system, c.sessions, servers, writers, recovery, repairer,
               balancer),
        sweeper(background, c.env.options, c.commit, c.mode, c.file_system.policies, servers, set_copies, balancer,
                runner),
        policy_ops(c.driver, c.journal, c.primacy, servers, set_copies, sweeper) {}

  void DropOrdered(ServerId server) override { drops.Noted(server); }
  void RepairOrdered(ChunkId chunk) override { repairer.Add(chunk); }
  void RoomNeeded() override { unknown.LookSoon(); }

  Background background;
  Chunkservers servers;
  ServerWatch watch;
  KnownDamage damage;
  ChunkMetrics counters;
  Choices choices;
  ChunkRecords records;
  ChunkWriters writers;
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
  DataOps data;
  Cloner cloner;
  TreeSync tree_sync;
  ServerOps server_ops;
  Inventory inventory;
  ServerAdmin admin;
  CopiesSetter set_copies;
  Mover mover;
  Balancer balancer;
  PolicyRunner runner;
  PolicySweeper sweeper;
  PolicyOps policy_ops;
};

// What tells of the cluster and checks it. No part of ChunkParts knows of these.
class Surveys {
 public:
  Surveys(Parts& c, ChunkParts& chunks)
      : thread_(c.env.loop),
        losses_(chunks.background, c.driver, c.store, c.journal, chunks.servers, chunks.damage, chunks.repairer),
        checker_(c.env.metrics, chunks.background, c.driver, c.journal, chunks.servers, chunks.damage, chunks.writers,
                 chunks.recovery, chunks.bad, chunks.builder),
        copies_(chunks.background, chunks.servers, chunks.damage, c.file_system.policies, chunks.counters, thread_),
        status_(chunks.background, c.env.rpc, c.driver, c.store, c.commit, c.sessions, c.file_system.totals,
                c.file_system.default_copies, c.file_system.started, chunks.servers, chunks.damage, chunks.counters,
                chunks.recovery, losses_),
        why_(c.driver, c.journal, c.file_system.default_copies, chunks.servers, chunks.damage, chunks.choices),
        fsck_(chunks.background, c.driver, c.commit, c.file_system.totals, thread_, chunks.servers, chunks.damage,
              c.file_system.policies),
        stop_check_(chunks.background, c.driver, c.commit, c.file_system.totals, thread_, chunks.servers, chunks.damage,
                    c.file_system.default_copies),
        placement_check_(chunks.background, c.driver, c.commit, c.file_system.totals, thread_, chunks.servers,
                         chunks.damage, c.file_system.policies),
        policy_check_(chunks.background, c.driver, c.commit, c.file_system.totals, thread_, chunks.sweeper),
        scrub_(chunks.background, c.driver, chunks.servers, chunks.damage, checker_, c.commit, thread_),
        areas_(c.env.metrics, chunks.background, c.driver, c.store, c.sessions, c.hand_in, c.file_system.areas),
        policies_(c.env.metrics, c.sessions, c.file_system.policies, chunks.sweeper),
        top_(c.env.metrics, chunks.background, c.env.options, c.driver, c.commit, c.top, c.hand_in, c.mode, c.primacy,
             c.backups, c.scrubber, c.file_system.totals, c.file_system.life, c.file_system.stranger,
             c.file_system.started, chunks.servers, chunks.counters, chunks.repairer, losses_, copies_, areas_,
             policies_) {}

  void UseDatabase(leveldb::DB* db) { thread_.UseDatabase(db); }
  const Status& health() const { return losses_.health(); }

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
    losses_.Tick();
    fsck_.Tick();
    stop_check_.Tick();
    placement_check_.Tick();
    policy_check_.Tick();
    scrub_.Tick();
  }

 private:
  WalkThread thread_;
  LossWatch losses_;
  ChunkChecker checker_;
  CopiesCount copies_;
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
      : hand_in_(core.hand_in), parts_(core, [this] { Tick(); }), surveys_(core, parts_) {
    parts_.balancer.UseDatabase(core.database.db());
    parts_.sweeper.UseDatabase(core.database.db());
    surveys_.UseDatabase(core.database.db());
  }

  void Register() override {
    parts_.server_ops.Register();
    parts_.inventory.Register();
    parts_.data.Register();
    parts_.cloner.Register();
    parts_.admin.Register();
    parts_.set_copies.Register();
    parts_.unknown.Register();
    parts_.balancer.Register();
    parts_.policy_ops.Register();
    surveys_.Register();
  }

  Task<Status> Start() override {
    CO_TRY(co_await parts_.server_ops.Start());
    CO_TRY(co_await parts_.copy_on_write.Start());
    CO_TRY(co_await parts_.truncator.Start());
    CO_TRY(co_await parts_.set_copies.Start());
    CO_TRY(co_await parts_.balancer.Start());
    parts_.repairer.Start();
    parts_.admin.Start();
    parts_.background.Start();
    co_return Status();
  }

  void Interrupt() override {
    parts_.balancer.Stop();
    parts_.sweeper.Stop();
    parts_.background.Interrupt();
  }
  Task<void> Stop() override { return parts_.background.Stop(); }

  Status Truncate(View& view, InodeId id, uint64_t size) override { return parts_.truncator.Truncate(view, id, size); }
  Result<bool> GrantFirstChunk(View& view, InodeId id, pb::Extent* extent) override {
    return parts_.data.GrantFirstChunk(view, id, extent);
  }
  Status FillExtents(View& view, InodeId id, const pb::InodeRecord& inode, size_t max,
                     google::protobuf::RepeatedPtrField<pb::Extent>* extents) override {
    return parts_.data.FillExtents(view, id, inode, max, extents);
  }
  Status OfferExtent(View& view, InodeId id, google::protobuf::RepeatedPtrField<pb::Extent>* extents) override {
    return parts_.data.OfferExtent(view, id, extents);
  }
  Status DropExtent(View& view, InodeId id, uint64_t index) override {
    return parts_.records.DropExtent(view, id, index);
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
  Status Health() const override { return surveys_.health(); }
  void SessionSays(SessionId session, const google::protobuf::RepeatedPtrField<pb::Unreachable>& told,
                   google::protobuf::RepeatedPtrField<std::string>* not_serving) override {
    Chunkservers& servers = parts_.servers;
    if (told.empty() && servers.reach().all_well()) return;
    servers.reach().Say(session, servers.ServersAt(told, not_serving), BootNow());
  }
  void FillLeftOut(google::protobuf::RepeatedPtrField<std::string>* addresses) const override {
    parts_.servers.FillLeftOut(addresses);
  }
  void SessionEnded(SessionId session) override { parts_.servers.reach().Forget(session); }

 private:
  void Tick() {
    parts_.watch.Tick();
    if (parts_.background.stopping()) return;
    parts_.drops.Tick(hand_in_.holding());
    if (hand_in_.holding()) return;  // what was handed in may say that a chunk is being written
    parts_.repairer.Tick();
    parts_.set_copies.Tick();
    parts_.bad.Tick();
    surveys_.Tick();
    parts_.unknown.Tick();
    parts_.reconciler.Tick();
    parts_.balancer.Tick();
    parts_.sweeper.Tick();
  }

  const HandIn& hand_in_;
  ChunkParts parts_;
  Surveys surveys_;
};

}  // namespace

std::unique_ptr<ChunkHooks> MakeChunkService(Parts& parts) { return std::make_unique<ChunkService>(parts); }

}  // namespace shoal::meta
