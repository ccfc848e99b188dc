#include "metaserver/survey/top_ops.h"

#include <algorithm>

#include "common/base/clock.h"
#include "metaserver/backup/backups.h"
#include "metaserver/backup/cluster_backups.h"
#include "metaserver/db/advice.h"
#include "metaserver/db/commit.h"
#include "metaserver/db/metadata_scrubber.h"
#include "metaserver/events/top.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/metrics.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/survey/area_watch.h"
#include "metaserver/survey/certainty.h"
#include "metaserver/survey/health.h"
#include "metaserver/survey/health_notes.h"
#include "metaserver/survey/policy_watch.h"
#include "metaserver/survey/server_list.h"
#include "metaserver/survey/stalling_clients.h"
#include "metaserver/survey/status_ops.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

// How long a report waits for chunkservers to reconnect and report their replicas. Running servers try to connect
// continually, so that is quick.
constexpr Duration kServersReturn = 3s;
constexpr int kLooks = 3;  // The most attempts to collect a status during which no server goes down or returns.

}  // namespace

TopOps::TopOps(const ChunkContext& context, Metrics& metrics, meta::Top& top, Mode& mode, Backups& backups,
               const ClusterBackups& cluster_backups, MetadataScrubber& scrubber, const FileSystem& served,
               Census& census, AreaWatch& areas, PolicyWatch& policy_watch, StatusOps& status)
    : ChunkContext(context),
      top_(top),
      mode_(mode),
      backups_(backups),
      cluster_backups_(cluster_backups),
      scrubber_(scrubber),
      served_(served),
      census_(census),
      areas_(areas),
      policy_watch_(policy_watch),
      status_(status),
      live_(metrics.gauge("shoal_metaserver_servers", "Chunkservers by state", "state=\"live\"")),
      suspect_(metrics.gauge("shoal_metaserver_servers", "", "state=\"suspect\"")),
      dead_(metrics.gauge("shoal_metaserver_servers", "", "state=\"dead\"")),
      repair_(metrics.gauge("shoal_metaserver_repair_chunks", "Chunks queued for repair")),
      lost_(metrics.gauge("shoal_metaserver_data_lost", "1 while some chunks have no good copy, or too few parts")),
      writable_(metrics.gauge("shoal_metaserver_writable", "0 while the metadata can't be written")),
      capacity_(metrics.gauge("shoal_metaserver_capacity_bytes", "Space of all live chunkservers")),
      used_(metrics.gauge("shoal_metaserver_used_bytes", "Used space of all live chunkservers")),
      inodes_(metrics.gauge("shoal_metaserver_inodes", "Inodes: files, directories and others")),
      file_bytes_(metrics.gauge("shoal_metaserver_file_bytes", "Sum of the sizes of all files")),
      chunks_(metrics.gauge("shoal_metaserver_chunks", "Chunks of all files")),
      filled_(metrics.gauge("shoal_metaserver_filled_bytes", "The part of the capacity that is full")),
      loss_known_(
          metrics.gauge("shoal_metaserver_data_lost_known", "0 while it is not known yet whether data is lost")) {}

void TopOps::SetGauges() {
  int64_t servers[3] = {};
  for (const auto& [id, entry] : servers_.registry().all())
    servers[static_cast<int>(servers_.registry().State(entry, BootNow()))]++;
  live_.Set(servers[static_cast<int>(ServerState::kLive)]);
  suspect_.Set(servers[static_cast<int>(ServerState::kSuspect)]);
  dead_.Set(servers[static_cast<int>(ServerState::kDead)]);
  repair_.Set(static_cast<int64_t>(scheduler_.repair_backlog()));
  const Assessment loss = census_.AssessLoss();
  lost_.Set(loss == Assessment::kTrouble);
  loss_known_.Set(loss != Assessment::kNotKnownYet);
  writable_.Set(commit_.health() && mode_.Health());
  const SpaceSum space = servers_.registry().Space(BootNow());
  capacity_.Set(static_cast<int64_t>(space.capacity));
  used_.Set(static_cast<int64_t>(space.used));
  filled_.Set(static_cast<int64_t>(space.filled));
  inodes_.Set(totals_.inodes);
  file_bytes_.Set(totals_.file_bytes);
  chunks_.Set(totals_.chunks);
  policy_watch_.SetGauges();
}

void TopOps::Register() { driver_.OnTask(pb::TOP, this, &TopOps::Top); }

Amount TopOps::Made() const {
  return {.bytes = counters_.replicated_bytes.value(),
          .chunks = counters_.replicated_chunks.value() + counters_.rebuilt_parts.value()};
}

void TopOps::Tick() {
  const SteadyTime now = std::chrono::steady_clock::now();
  heal_.Tick();
  repair_progress_.Tick(now, Made(), scheduler_.repairing());
  if (!AreReportsDue()) all_reported_ = now;
  if (now - gauges_set_ < 1s) return;
  gauges_set_ = now;
  SetGauges();
}

void TopOps::FillRecovery(pb::Progress* out) const {
  const Census::Backlog backlog = census_.backlog();
  repair_progress_.Fill(Made(), backlog.missing, backlog.waiting, out);
}

Task<Status> TopOps::Ask(pb::Method method, google::protobuf::MessageLite* answer) {
  std::string nothing, bytes;
  CO_TRY(co_await driver_.Run(method, std::move(nothing), &bytes));
  (void)answer->ParseFromString(bytes);
  co_return Status();
}

bool TopOps::AreReportsDue() const {
  return std::ranges::any_of(servers_.registry().all(), [this](const auto& server) {
    return !HasReported(server.second) && servers_.IsLive(server.first.value);
  });
}

// Waits briefly for the chunkservers to reconnect after the metaserver has started. They return one by one, and a
// report made meanwhile would call the chunks of the missing ones unavailable.
Task<void> TopOps::WaitForServers() {
  auto is_awaited = [this](const auto& server) {
    return servers_.registry().State(server.second, BootNow()) == ServerState::kSuspect;
  };
  while (std::chrono::steady_clock::now() - started_ < kServersReturn && !background_.stopping() &&
         std::ranges::any_of(servers_.registry().all(), is_awaited)) {
    co_await background_.WaitForChange();
  }
  // Also wait briefly for live servers to report their replicas. That usually happens within a heartbeat, and a real
  // answer is more useful than "not known yet".
  while (Now() - all_reported_ < kServersReturn && !background_.stopping() && !(primacy_ && hand_in_.holding()) &&
         AreReportsDue())
    co_await background_.WaitForChange();
}

Task<Status> TopOps::FillState(pb::Overview* out) {
  co_await WaitForServers();
  for (int i = 0; i < kLooks; ++i) {
    const std::set<ServerId> live = LiveServers(servers_);
    co_await census_.CountAll();
    out->clear_status();
    pb::ClusterStatusResponse& status = *out->mutable_status();
    CO_TRY(co_await status_.FillTotals(status));
    if (live == LiveServers(servers_)) break;
  }
  status_.FillLists(out->mutable_status());
  co_return Status();
}

Task<Status> TopOps::FillOverview(pb::Overview* out) {
  co_await areas_.Fill(out);
  co_await policy_watch_.Refresh();
  CO_TRY(co_await FillState(out));
  census_.FillCopies(out);
  policy_watch_.Fill(out);
  FillRecovery(out->mutable_recovery());
  heal_.Fill(out);
  for (const auto& [id, entry] : servers_.registry().all()) {
    const std::optional<Duration> left = servers_.GraceLeft(entry);
    if (!left) continue;
    const auto ms = static_cast<uint64_t>(*left / 1ms);
    out->set_repair_in_ms(out->awaited().empty() ? ms : std::min<uint64_t>(out->repair_in_ms(), ms));
    out->add_awaited(entry.name);
  }
  const std::string db = options_.data_dir + "/db";
  if (primacy_) {
    primacy_->Fill(out->mutable_standbys());
    hand_in_.Fill(out->mutable_standbys());
  }
  if (Now() < served_.stranger.until) out->set_other_cluster(served_.stranger.text);
  for (const auto& [refusal, until] : served_.other_wire_versions) {
    if (Now() < until) out->add_other_wire_versions(refusal);
  }
  for (const auto& [address, until] : served_.old_metaservers) {
    if (Now() < until) out->add_old_metaservers(address);
  }
  backups_.Fill(out->mutable_backups());
  cluster_backups_.Fill(out->mutable_cluster_backup());
  scrubber_.Fill(out->mutable_metadata_scrub());
  if (pb::MetadataScrub& scrub = *out->mutable_metadata_scrub(); !scrub.damage().empty()) {
    if (out->standbys().members_size() > 1) {
      scrub.set_next(
          "it hands over, and copies the metadata anew, once a standby is in sync: shoal meta standby status");
    } else if (scrub.next().empty()) {
      scrub.set_next(backups_.NameIn("stop the metaserver, then " + HowToRepair(db)));
    }
  }
  if (!life_.reconciled) out->mutable_status()->set_not_known("the chunkservers are reporting after a restore");
  Status writable = commit_.health();
  if (!writable) writable = Fail(writable.error().code, backups_.NameIn(writable.error().message));
  if (writable) writable = mode_.Writable();
  const bool restoring = !life_.reconciled;
  // Each of the remaining steps iterates over all servers again, so yield to other requests before each.
  co_await background_.loop().Yield();
  // Skip the rebalancing status while requests are held back after a standby's takeover. The REBALANCE call would be
  // held too, and the operator needs this report to see why requests wait.
  if (!primacy_ || !hand_in_.holding()) {
    CO_TRY(co_await Ask(pb::REBALANCE, out->mutable_rebalance()));
  }
  co_await background_.loop().Yield();
  const std::vector<std::string> crashes = crashes_.Find(journal_, WallClock());
  std::vector<pb::HealthCheck> checks =
      CheckHealth(*out, writable, restoring, cluster_backups_.NewerThanRestored(), crashes);
  const std::vector<pb::HealthCheck> stalling = co_await FindStallingClients(sessions_, driver_, store_);
  checks.append_range(stalling);
  std::ranges::stable_sort(checks, std::ranges::greater(), &pb::HealthCheck::severity);
  out->mutable_checks()->Add(checks.begin(), checks.end());
  NoteExpiringKeys(client_keys_, out);
  NoteSingleCopies(servers_, default_copies_, out);
  NoteClones(servers_, out);
  NoteWrongAddresses(servers_, out);
  NoteTestHooks(servers_, sessions_, out);
  co_return Status();
}

void TopOps::AddBusySessions(pb::TopResponse* out) const {
  pb::ClusterStatusResponse* status = out->mutable_overview()->mutable_status();
  if (!status->session_list().empty()) return;
  for (const pb::Busy& mount : out->mounts()) {
    if (const Session* session = sessions_.Find(SessionId(mount.id()))) ListSession(*session, status);
  }
}

Task<void> TopOps::AddLeftOut(pb::ClusterStatusResponse* out) {
  if (out->session_list().empty()) {
    for (const auto& [id, session] : sessions_.all()) ListSession(*session, out);
  }
  if (std::ranges::none_of(out->servers(), &pb::ServerStatus::has_disks_left_out)) co_return;
  out->clear_servers();
  co_await ListAllServers(servers_, background_.loop(), out->mutable_servers());
}

Task<Result<TxnId>> TopOps::Top(CallInfo info, const pb::TopRequest& request, pb::TopResponse& response) {
  if (request.wait()) co_await top_.WaitForNext(request.after(), info.deadline);
  std::function<std::string(uint32_t)> name = [this](uint32_t server) { return servers_.NameOf(server); };
  co_await top_.Fill(&response, std::move(name));
  if (request.history()) top_.FillHistory(request.history_seconds(), &response);
  if (request.overview()) {
    CO_TRY(co_await FillOverview(response.mutable_overview()));
    if (request.brief()) AddBusySessions(&response);
    else co_await AddLeftOut(response.mutable_overview()->mutable_status());
  }
  co_return TxnId();
}

}  // namespace shoal::meta
