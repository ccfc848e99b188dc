#include "metaserver/areas/service.h"

#include "common/base/log.h"
#include "metaserver/areas/snapshot_reaper.h"
#include "metaserver/areas/trash_ops.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/sessions/mode.h"

namespace shoal::meta {
namespace {

constexpr Duration kBetweenChores = 250ms, kAfterFailedChore = 10s;

}  // namespace

AreaService::AreaService(const Environment& env, const Namespace& ns, FileSystem& file_system, Journal& journal,
                         const HandIn& hand_in, ClientKeys& client_keys, leveldb::DB* db)
    : ns_(ns),
      areas_(file_system.areas),
      clock_(file_system.life.clock),
      hand_in_(hand_in),
      client_keys_(client_keys),
      background_(env.loop, ns.driver, [this] { Tick(); }),
      clients_(background_, ns.driver, ns.sessions, ns.leases, client_keys),
      credit_(background_, ns.driver, ns.sessions, clients_, areas_, hand_in, env.metrics),
      first_count_(background_, ns.driver, ns.commit, areas_, db),
      area_ops_(env.loop, ns, areas_, journal, credit_, first_count_),
      owner_ops_(ns, areas_, journal, credit_, area_ops_),
      trash_expiry_(background_, ns, file_system, journal, env.options.drop_delay),
      pause_(background_, ns.driver, ns.sessions, ns.leases, ns.chunks, clients_, env.metrics),
      maker_(background_, ns, areas_, pause_),
      schedules_(background_, ns, file_system.areas, journal, maker_),
      snapshot_ops_(ns, areas_, journal, maker_),
      change_ops_(ns, areas_, credit_, maker_),
      chores_{{"counting a quota's usage", [this] { return first_count_.CountAll(); }},
              {"deleting the owners of removed quotas", [this] { return owner_ops_.DeleteEnded(); }},
              {"deleting from the trash", [this] { return trash_expiry_.Run(); }},
              {"discarding unfinished snapshots", [this] { return maker_.DiscardUnlisted(); }},
              {"taking scheduled snapshots", [this] { return schedules_.Run(); }},
              {"deleting snapshots", [this] { return ReapSnapshots(ns_, areas_, background_); }}} {}

void AreaService::Register() {
  ns_.driver.AddTrigger([this](View& view) -> Status {
    TRY_ASSIGN(std::vector<UsageChange> changes, CountUsage(view));
    TRY(credit_.Charge(view, std::move(changes)));
    return KeepVersions(view);
  });
  ns_.driver.OnTask(pb::LIST_TRASH, &ns_, ListTrash);
  ns_.driver.On(pb::UNDELETE, OpKind::kMutation, &ns_, Undelete);
  client_keys_.SetRootMaker([this](View& view, InodeId root) { return area_ops_.MakeKeyRoot(view, root); });
  credit_.Register();
  area_ops_.Register();
  owner_ops_.Register();
  snapshot_ops_.Register();
  change_ops_.Register();
}

Task<Status> AreaService::Start() {
  if (areas_.shares_chunks()) ns_.mode.SetSharesChunks();
  background_.Start();
  co_return Status();
}

void AreaService::Tick() {
  if (background_.stopping() || hand_in_.holding()) return;
  const bool busy = std::exchange(seen_txn_, ns_.commit.submitted()) != ns_.commit.submitted();
  if (noting_time_.due <= Now() && clock_.IsNoteDue({}, busy) && !ns_.mode.read_only())
    background_.Spawn(Run(&noting_time_));
  if (areas_.all().empty() && areas_.snapshots().empty() && !owner_ops_.HasEnded()) return;
  credit_.RecallIdle();
  for (Chore& chore : chores_) {
    if (chore.due <= Now()) background_.Spawn(Run(&chore));
  }
}

Task<Status> AreaService::NoteTime() {
  auto note = [this](View& view) -> Status {
    TRY(view.Get<pb::LifeRecord>(LifeKey()));
    pb::LifeRecord* life = view.Mutable<pb::LifeRecord>(LifeKey());
    const ExpiryClock::Moment now;
    clock_.Note(now, life);
    view.OnApplied([this, next = ExpiryClock(*life, now)](TxnId) { clock_ = next; });
    return {};
  };
  CO_TRY(co_await ns_.driver.Execute(note));
  co_return Status();
}

Task<void> AreaService::Run(Chore* chore) {
  chore->due = SteadyTime::max();
  const Status done = co_await chore->run();
  if (!done && !background_.stopping()) LogWarning("{}: {}; retrying", chore->name, ToString(done.error()));
  chore->due = Now() + (done ? kBetweenChores : kAfterFailedChore);
}

}  // namespace shoal::meta
