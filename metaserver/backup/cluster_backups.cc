#include "metaserver/backup/cluster_backups.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/os/host_name.h"
#include "common/proto/events.pb.h"
#include "common/report/values.h"
#include "metaserver/db/database.h"
#include "metaserver/events/journal.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

constexpr size_t kBackupCopies = 3;
// Delay before backing up the metadata to chunkservers, so that servers which start together can all be chosen at once.
constexpr Duration kServersSettle = 2s;
constexpr Duration kSurveyTime = 5s, kClusterBackupMargin = 60s;

}  // namespace

ClusterBackups::ClusterBackups(const ChunkContext& context, Metrics& metrics, Database& database, WorkQueue& pool,
                               BackupMarks& marks)
    : ChunkContext(context),
      database_(database),
      pool_(pool),
      marks_(marks),
      every_(options_.cluster_backup_every.value_or(Duration{})),
      incarnation_(database.life().incarnation()),
      restored_txn_(database.life().restored_txn()),
      machine_(MachineId()),
      current_gauge_(metrics.gauge(
          "shoal_metaserver_cluster_backup_timestamp_seconds",
          "Up to when the backup that chunkservers keep has all changes, in seconds since 1970; 0: there is none")),
      sent_bytes_(metrics.counter("shoal_metaserver_cluster_backup_bytes_total",
                                  "Bytes of backups that were sent to chunkservers")),
      next_(Now() + kServersSettle) {
  if (every_ == Duration{}) return;
  marks_.cluster = totals_.chunks == 0 ? 0 : BackupMarks::kAll;
  marks_.cluster_ns = 0;
}

void ClusterBackups::Register() { driver_.OnTask(pb::BACK_UP_TO_CLUSTER, this, &ClusterBackups::BackUpNow); }

Task<Result<TxnId>> ClusterBackups::BackUpNow(CallInfo info, const pb::BackUpToClusterRequest&,
                                              pb::BackUpToClusterResponse& response) {
  if (every_ == Duration{})
    co_return Fail(ErrorCode::kNotPermitted,
                   "the metaserver has cluster-backup-every = 0: remove that setting, and restart it");
  if (!life_.reconciled) co_return Fail(ErrorCode::kBusy, "the chunkservers are still reporting after a restore");
  for (const uint64_t wanted = rounds_ + running_ + 1; rounds_ < wanted;) {
    if (background_.stopping() || Now() > info.deadline)
      co_return Fail(ErrorCode::kUnavailable, "the backup was not finished");
    next_ = Now();
    co_await background_.WaitForChange();
  }
  if (!outcome_) co_return Fail(ErrorCode::kIo, outcome_.error().message);
  for (const ServerId server : holders_) response.add_servers(servers_.NameOf(server.value));
  response.set_time_ns(marks_.cluster_ns);
  response.set_bytes(Bytes());
  co_return TxnId();
}

uint64_t ClusterBackups::Bytes() const {
  uint64_t bytes = offer_.index().size();
  for (const pb::BackupFile& table : offer_.tables()) bytes += table.size();
  return bytes;
}

void ClusterBackups::Fill(pb::ClusterBackupState* out) const {
  if (every_ == Duration{}) return out->set_mode(pb::ClusterBackupState::OFF);
  out->set_mode(pb::ClusterBackupState::ON);
  out->set_every_ms(static_cast<uint64_t>(every_ / 1ms));
  for (const ServerId server : holders_) out->add_servers(servers_.NameOf(server.value));
  out->set_current_ns(marks_.cluster_ns);
  out->set_bytes(Bytes());
  out->set_held_bytes(servers_.held_drops().bytes());
  out->set_only_here(std::ranges::all_of(holders_, std::bind_front(&ClusterBackups::IsHere, this)));
  out->set_failure(outcome_ ? shortfall_ : outcome_.error().message);
  const bool fails = outcome_ ? !shortfall_.empty() : outcome_.error().code != ErrorCode::kNotEnoughServers;
  out->set_late(fails && Now() - current_at_ - kClusterBackupMargin > every_);
}

std::string ClusterBackups::NewerThanRestored() const {
  std::string text;
  uint64_t txn = 0;
  for (const auto& [server, keeper] : keepers_) {
    if (!keeper.newer || !keeper.incarnations.contains(keeper.newer->incarnation) || keeper.newer->txn <= txn ||
        !servers_.registry().Find(server))
      continue;
    txn = keeper.newer->txn;
    text = fmt::format("{} has a backup of {} with changes that the restored one lacked, in {}/{} of a data directory",
                       servers_.NameOf(server.value), FormatTime(keeper.newer->time_ns), kBackupsFolder,
                       keeper.newer->incarnation);
  }
  return text;
}

// Returns whether metadata backups to chunkservers are turned off on this metaserver and on all standbys. Only then are
// all those backups deleted, so that a single standby with that setting doesn't destroy them when it takes over.
bool ClusterBackups::IsOffEverywhere() const {
  pb::StandbyStatusResponse standbys;
  if (primacy_) primacy_->Fill(&standbys);
  return every_ == Duration{} && std::ranges::all_of(standbys.members(), [](const pb::MemberStatus& member) {
           return member.condition().settings().contains("cluster-backup-every = 0");
         });
}

// ---- choosing the chunkservers that store the backup ----

bool ClusterBackups::IsHere(ServerId server) const {
  const ServerEntry* entry = servers_.registry().Find(server);
  return entry && entry->machine == machine_;
}

// Returns whether the metadata backup should be sent to one more chunkserver now: it has too few copies, or all are on
// the metaserver's machine, and an available server would mend that. A copy on a server that is merely down still
// counts, since that server may return before the next backup.
bool ClusterBackups::NeedsAnother() const {
  const auto stays = [this](ServerId id) {
    const ServerEntry* entry = servers_.registry().Find(id);
    return entry && !entry->marks.draining;
  };
  const bool few = static_cast<size_t>(std::ranges::count_if(holders_, stays)) < kBackupCopies;
  const bool near = std::ranges::all_of(holders_, std::bind_front(&ClusterBackups::IsHere, this));
  return (few || near) && std::ranges::any_of(servers_.registry().all(), [&](const auto& one) {
           return !holders_.contains(one.first) && servers_.registry().TakesNew(one.second, BootNow()) &&
                  (few || !IsHere(one.first));
         });
}

// Returns the chunkservers that are to store the metadata backup: `chosen`, filled up to kBackupCopies with the best
// available servers that are not in `failed`.
ClusterBackups::Servers ClusterBackups::Choose(Servers chosen, const Servers& failed) const {
  const ServerRegistry& registry = servers_.registry();
  std::vector<const ServerEntry*> open;
  for (const auto& [id, keeper] : keepers_) {
    const ServerEntry* entry = registry.Find(id);
    if (keeper.surveyed && entry && registry.TakesNew(*entry, BootNow()) && !chosen.contains(id) &&
        !failed.contains(id))
      open.push_back(entry);
  }
  const auto drawbacks = [&](const ServerEntry* entry) {
    bool same_machine = false, same_rack = false;
    for (const ServerId id : chosen) {
      const ServerEntry* other = registry.Find(id);
      same_machine |= other && other->Domain() == entry->Domain();
      same_rack |= other && other->rack == entry->rack;
    }
    return std::tuple(same_machine, IsHere(entry->id), same_rack, !holders_.contains(entry->id), ~entry->best_disk());
  };
  while (chosen.size() < kBackupCopies && !open.empty()) {
    const auto best = std::ranges::min_element(open, {}, drawbacks);
    chosen.insert((*best)->id);
    open.erase(best);
  }
  return chosen;
}

// ---- one round of backing up ----

void ClusterBackups::Tick() {
  if (!options_.cluster_backup_every || running_ || !life_.reconciled || servers_.StartingUp()) return;
  const uint64_t changes = servers_.registry().changes();
  // Back up soon after a server is removed, since a restore from an older backup would wait for that server.
  const size_t removed = servers_.registry().removed().size();
  if (std::exchange(seen_removed_, removed) != removed ||
      (std::exchange(seen_changes_, changes) != changes && NeedsAnother()))
    next_ = std::min(next_, Now() + kServersSettle);
  if (Now() < next_) return;
  running_ = true;
  background_.Spawn(Round());
}

Task<void> ClusterBackups::Round() {
  const SteadyTime begun = Now();
  TaskGroup surveys(background_.loop());
  for (const ServerEntry* entry : servers_.registry().Live(BootNow())) {
    if (keepers_[entry->id].start_id != entry->start_id) surveys.Spawn(Survey(entry->id, entry->start_id));
  }
  co_await surveys.Join();
  Servers failed;
  Status made;
  if (every_ != Duration{}) made = co_await BackUp(&failed);
  if (made) co_await DropOutdated(failed);
  Note(made);
  const Duration every = every_ == Duration{} ? kClusterBackupMargin : every_;
  retry_ = made ? Duration{} : std::min({2 * retry_ + kServersSettle, kClusterBackupMargin, every});
  // Pause at least as long as this round took, so that periodic backups run at most half of the time, however large the
  // metadata is.
  next_ = begun + std::max<Duration>(made ? every : retry_, 2 * (Now() - begun));
  ++rounds_;
  running_ = false;
}

Task<void> ClusterBackups::Survey(ServerId server, uint64_t start_id) {
  const pb::ListBackupsRequest request;
  const auto list =
      co_await servers_.Call<pb::ListBackupsResponse>(server.value, pb::LIST_BACKUPS, request, kSurveyTime);
  keepers_[server] = {.start_id = list ? start_id : 0, .surveyed = true};
  for (int i = 0; list && i < list->backups_size(); ++i) {
    keepers_[server].incarnations.insert(list->backups(i).incarnation());
    const Result<BackupHeader> header = DecodeBackupHeader(list->backups(i).header(), "");
    if (header && header->incarnation < incarnation_ && header->txn > restored_txn_) keepers_[server].newer = *header;
    if (offer_.has_index() || !header || header->incarnation != incarnation_ || header->time_ns < marks_.cluster_ns)
      continue;
    if (std::exchange(marks_.cluster_ns, header->time_ns) < header->time_ns) holders_.clear();
    holders_.insert(server);
  }
}

Task<Status> ClusterBackups::BackUp(Servers* failed) {
  const Servers chosen = Choose({}, {});
  if (chosen.empty()) co_return Fail(ErrorCode::kNotEnoughServers, "no chunkserver is in service");
  const SteadyTime begun = Now();
  const int64_t time_ns = marks_.cluster_begun_ns = WallClock();
  const TxnId txn = commit_.submitted();
  bool current = txn == txn_ && chosen == holders_;
  if (current) current = co_await IsIntact();
  if (!current) {
    marks_.cluster = BackupMarks::kAll;
    CO_TRY(co_await commit_.Wait(txn, CommitLevel::kLogged));
    BackupUpload upload(*this, database_, pool_);
    Status made = co_await upload.Prepare(time_ns, &checksums_);
    if (made) made = co_await Distribute(&upload, failed);
    co_await upload.Close();
    sent_bytes_.Add(upload.sent_bytes());
    CO_TRY(made);
    marks_.cluster = upload.highest_chunk();
    offer_ = upload.offer();
    txn_ = txn;
  }
  marks_.cluster_ns = time_ns;
  if (current) shortfall_.clear();
  if (shortfall_.empty()) current_at_ = begun;
  co_return Status();
}

Task<bool> ClusterBackups::IsIntact() {
  for (const ServerId server : holders_) {
    const auto answer =
        co_await servers_.Call<pb::OfferBackupResponse>(server.value, pb::OFFER_BACKUP, offer_, kBackupCallTime);
    if (!answer || !answer->missing().empty()) co_return false;
  }
  co_return true;
}

Task<void> ClusterBackups::Send(BackupUpload* upload, ServerId server, Status* sent) {
  keepers_[server].incarnations.insert(incarnation_);
  *sent = co_await upload->SendTo(server);
}

Task<Status> ClusterBackups::Distribute(BackupUpload* upload, Servers* failed) {
  Servers stored;
  Status failure = Fail(ErrorCode::kNotEnoughServers, "the chunkservers have gone");
  for (Servers chosen; (chosen = Choose(stored, *failed)) != stored && !background_.stopping();) {
    std::map<ServerId, Status> outcomes;
    TaskGroup sends(background_.loop());
    for (const ServerId server : chosen) {
      if (!stored.contains(server)) sends.Spawn(Send(upload, server, &outcomes[server]));
    }
    co_await sends.Join();
    for (const auto& [server, sent] : outcomes) {
      (sent ? stored : *failed).insert(server);
      if (!sent) failure = Fail(sent.error().code, servers_.NameOf(server.value) + ": " + sent.error().message);
    }
  }
  // Discard the cached checksums of the tables after a corruption error, since they may be what is wrong.
  if (failure.error().code == ErrorCode::kCorrupt) checksums_.clear();
  // The backup has failed if no server stored it. It has also failed if all copies are on the metaserver's own machine
  // because a server on another machine failed.
  const auto here = std::bind_front(&ClusterBackups::IsHere, this);
  if (stored.empty() || (std::ranges::all_of(stored, here) && !std::ranges::all_of(*failed, here))) co_return failure;
  holders_ = stored;
  shortfall_ = stored.size() < kBackupCopies && !failed->empty() ? failure.error().message : "";
  co_return Status();
}

// Deletes the metadata backups that chunkservers no longer need to keep. A server in `spared` keeps its copy even if
// other servers now store the backup. A backup from before a restore is kept for `keep_unknown` after the restore, as
// long as the chunks that the restored metadata doesn't list.
Task<void> ClusterBackups::DropOutdated(Servers spared) {
  const bool off = IsOffEverywhere();
  const bool restored_long_ago =
      options_.keep_unknown != Duration{} && life_.restored_ns < life_.clock.Ago(options_.keep_unknown);
  for (auto& [server, keeper] : keepers_) {
    const bool replaced = holders_.size() == kBackupCopies && !holders_.contains(server) && !spared.contains(server);
    for (const std::set<uint32_t> all = keeper.incarnations; const uint32_t incarnation : all) {
      if (!servers_.IsLive(server.value) || !(off || (incarnation == incarnation_ ? replaced : restored_long_ago)))
        continue;
      pb::DropBackupRequest request;
      request.set_incarnation(incarnation);
      const auto dropped =
          co_await servers_.Call<pb::DropBackupResponse>(server.value, pb::DROP_BACKUP, request, kBackupCallTime);
      if (dropped) keeper.incarnations.erase(incarnation);
    }
  }
}

void ClusterBackups::Note(const Status& made) {
  const auto is_failure = [](const Status& one) { return !one && one.error().code != ErrorCode::kNotEnoughServers; };
  const bool failed_before = is_failure(std::exchange(outcome_, made));
  if (every_ == Duration{} || background_.stopping()) return;
  current_gauge_.Set(marks_.cluster_ns / 1'000'000'000);
  if (is_failure(made) && !failed_before)
    journal_.Note({.kind = EventKind::kBackupFailed,
                   .text = "the metadata could not be backed up to chunkservers: " + made.error().message});
  if (made && failed_before)
    journal_.Note({.kind = EventKind::kBackupMade, .text = "the metadata was backed up to chunkservers again"});
}

}  // namespace shoal::meta
