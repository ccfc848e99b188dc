#include "metaserver/backup/backups.h"

#include <fmt/format.h>
#include <leveldb/db.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/os/mount_info.h"
#include "common/proto/events.pb.h"
#include "metaserver/backup/write.h"
#include "metaserver/db/database.h"
#include "metaserver/db/db_reader.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/manifest.h"
#include "metaserver/db/meta_env.h"
#include "metaserver/events/journal.h"
#include "metaserver/standby/membership.h"

namespace shoal::meta {
namespace {

// Delay from the metaserver's start to the first check whether a backup is due.
constexpr Duration kFirstBackup = 100ms;
constexpr Duration kClockCheckEvery = 5s;  // longest sleep, since the wall clock may be set meanwhile
constexpr Duration kBackupDirectoryHangs = 120s, kLateBackupMargin = 60s;
constexpr Duration kLongestBackupRetry = 300s, kShortestRetry = 1s;

// Returns whether `directory` is on a mount of this very cluster, where a backup would be lost with the metadata. A
// mount of another Shoal cluster is fine. To tell them apart, look for the directory's inode number and ctime in our
// database.
bool IsInThisCluster(const std::string& directory, leveldb::DB* db) {
  std::error_code ignored;
  struct stat seen {};
  if (!MountUnder(std::filesystem::canonical(directory, ignored)).is_shoal() || stat(directory.c_str(), &seen) != 0)
    return false;
  const Result<pb::InodeRecord> own = DbReader{db}.Read<pb::InodeRecord>(InodeKey(InodeId(seen.st_ino)));
  return own && own->ctime_ns() == seen.st_ctim.tv_sec * 1'000'000'000 + seen.st_ctim.tv_nsec;
}

}  // namespace

Backups::Backups(const Environment& env, Journal& journal, Database& database)
    : env_(env),
      journal_(journal),
      db_(database.db()),
      log_(*database.log()),
      files_(*env.options.files.files, "", kBackupDirectoryHangs),
      started_ns_(WallClock()),
      tables_(files_, database),
      newest_gauge_(env.metrics.gauge("shoal_metaserver_backup_timestamp_seconds",
                                      "When the metadata in the newest automatic backup was current, in seconds "
                                      "since 1970; 0: there is none")),
      failed_gauge_(env.metrics.gauge("shoal_metaserver_backup_failed", "1 if the last automatic backup failed")) {
  Want(standby::BackupSettingsOf(env.options));
}

void Backups::Start() {
  marks_.manual = HighestChunk(db_);
  marks_.manual_ns = LastManualBackup(*env_.options.files.files, env_.options.data_dir);
  if (marks_.scheduled == BackupMarks::kAll) marks_.scheduled = marks_.manual.load();
  if (!env_.options.backup_dir.empty() || env_.rpc.standbys) thread_.Start([this] { Run(); });
}

void Backups::Stop() {
  files_.SetLimit(kLookAtBackups);
  thread_.Stop();
}

void Backups::Want(const pb::BackupSettings& settings) {
  const bool none = settings.directory().empty();
  marks_.scheduled = none ? 0 : BackupMarks::kAll;
  marks_.scheduled_for_ns = static_cast<int64_t>(std::min<__uint128_t>(
      __uint128_t{settings.every_ms()} * 1'000'000 * (uint64_t{settings.keep()} + 1), INT64_MAX / 2));
  newest_ns_ = none ? INT64_MAX : 0;
  wanted_ = settings;
}

void Backups::Inherit(const pb::StandbyStatusResponse& standbys) {
  if (!env_.options.backup_dir.empty()) return;
  const auto giver =
      std::ranges::find_if(standbys.members(), &pb::MemberCondition::has_backup, &pb::MemberStatus::condition);
  const pb::BackupSettings given =
      giver == standbys.members().end() ? pb::BackupSettings() : giver->condition().backup();
  const MutexLock lock(mutex_);
  if (given.SerializeAsString() != wanted_.SerializeAsString()) Want(given);
}

void Backups::FollowSettings() {
  {
    const MutexLock lock(mutex_);
    if (used_.SerializeAsString() == wanted_.SerializeAsString()) return;
    used_ = wanted_;
  }
  files_.SetDirectory(dir());
  failed_gauge_.Set(0);
  SetKept(FindBackups(files_, dir(), env_.rpc.cluster_uuid).value_or(std::vector<FoundBackup>()));
  if (dir().empty()) newest_ns_ = INT64_MAX;
}

void Backups::SetKept(std::vector<FoundBackup> kept) {
  newest_ns_ = kept.empty() ? 0 : kept.back().header.time_ns;
  newest_gauge_.Set(newest_ns_ / 1'000'000'000);
  const MutexLock lock(mutex_);
  kept_ = std::move(kept);
}

void Backups::Run() {
  if (!thread_.Rest(kFirstBackup)) return;
  while (!thread_.stopping()) {
    FollowSettings();
    if (const Duration left = dir().empty() ? kClockCheckEvery : UntilNext(); left > Duration{}) {
      thread_.Rest(std::min(left, kClockCheckEvery));
      continue;
    }
    const int64_t now = WallClock();
    Status made = MakeOne();
    if (!made && made.error().code == ErrorCode::kCancelled) return;
    Note(made);
    const MutexLock lock(mutex_);
    tried_ns_ = now;
    failed_ns_ = made ? 0 : now;
    failure_ = made ? "" : made.error().message;
  }
}

Duration Backups::UntilNext() const {
  const Duration every = std::chrono::milliseconds(used_.every_ms());
  const MutexLock lock(mutex_);
  const Duration pause = failed_ns_ ? std::clamp<Duration>(every / 12, kShortestRetry, kLongestBackupRetry) : every;
  const int64_t last = failed_ns_ ? failed_ns_ : std::max(tried_ns_, kept_.empty() ? 0 : kept_.back().header.time_ns);
  const Duration since = std::chrono::nanoseconds(WallClock() - last);
  // A negative `since` means that the clock was set back. Then the next backup is due at once.
  return last == 0 || since < Duration{} ? Duration{} : pause - since;
}

Status Backups::MakeOne() {
  Result<std::vector<std::string>> there = files_.List(dir());
  if (!there && there.error().code == ErrorCode::kNotFound)
    return Fail(ErrorCode::kNotFound, dir() + " does not exist: create it, or mount what belongs there");
  if (there && IsInThisCluster(dir(), db_)) {
    return Fail(ErrorCode::kInvalidArgument,
                dir() +
                    " is inside this cluster, and would be lost with the metadata: set 'backup' to a directory "
                    "elsewhere, and restart the metaserver");
  }
  std::vector<std::string> partial;
  TRY_ASSIGN(std::vector<FoundBackup> before, FindBackups(files_, dir(), env_.rpc.cluster_uuid, &partial));
  for (const std::string& path : partial) {  // incomplete backups, left by a killed process
    TRY(DeleteBackup(files_, path));
  }
  const BackupHeader name{.cluster_uuid = env_.rpc.cluster_uuid, .time_ns = WallClock()};
  TableBackups::Job job{dir() + "/" + AutomaticName(name), name.time_ns, std::move(before)};
  job.fixed = [this] { marks_.scheduled = HighestChunk(db_); };
  job.rest = [this, begun = Now()]() mutable -> Status {
    const bool go_on = thread_.Rest(Now() - begun);  // throttle: sleep as long as the last step took
    begun = Now();
    return go_on ? Status() : Fail(ErrorCode::kCancelled, "the metaserver is stopping");
  };
  marks_.scheduled = BackupMarks::kAll;
  TRY(used_.incremental() ? WriteTables(job) : WriteFile(job));
  TRY_ASSIGN(std::vector<FoundBackup> kept, FindBackups(files_, dir(), env_.rpc.cluster_uuid));
  DeleteOldest(job.time_ns, &kept);
  SetKept(std::move(kept));
  return {};
}

Status Backups::WriteFile(const TableBackups::Job& job) {
  BackupSource source{.time_ns = job.time_ns, .newest_file = NewestFile(files_, log_.dir()), .automatic = true};
  const HeldSnapshot snapshot(db_);
  job.fixed();
  source.read = [&](const std::string& after) { return ReadBackupPiece(db_, snapshot.get(), after); };
  source.written = [&](uint64_t) { return job.rest(); };
  TRY_ASSIGN(const WrittenBackup written, WriteBackup(files_, job.path, source));
  LogInfo("the metadata was backed up to {}: {} records as of transaction {}", job.path, written.trailer.records,
          written.header.txn);
  return {};
}

Status Backups::WriteTables(const TableBackups::Job& job) {
  TRY_ASSIGN(const TableBackups::Made made, tables_.Write(job));
  LogInfo("the metadata was backed up to {} as of transaction {}: {} tables were copied, and {} are shared", job.path,
          made.header.txn, made.copied, made.shared);
  if (made.damaged == 0) return {};
  Event event{
      .kind = EventKind::kBackupFailed,
      .text = fmt::format("earlier backups in {} had damaged tables ({}), which were copied anew: check that disk",
                          dir(), made.damaged)};
  env_.loop.Post([this, event = std::move(event)] { journal_.Note(event); });
  return {};
}

// Deletes the oldest backups beyond the configured number to keep. Never deletes the backup just made, at `newest_ns`,
// even if a clock change makes it look older than the others.
void Backups::DeleteOldest(int64_t newest_ns, std::vector<FoundBackup>* kept) {
  const size_t keep = std::max(1u, used_.keep());
  size_t surplus = kept->size() > keep ? kept->size() - keep : 0;
  std::erase_if(*kept, [&](const FoundBackup& one) {
    if (surplus == 0 || one.header.time_ns == newest_ns) return false;
    --surplus;
    Status deleted = DeleteBackup(files_, one.path);
    if (!deleted) LogWarning("an old backup could not be deleted: {}", deleted.error().message);
    return deleted.has_value();
  });
}

void Backups::Note(const Status& made) {
  failed_gauge_.Set(!made);
  bool failed, first;
  {
    const MutexLock lock(mutex_);
    failed = failed_ns_ != 0;
    first = tried_ns_ == 0;
  }
  if (made && !failed && !first) return;
  Event event{.kind = made ? EventKind::kBackupMade : EventKind::kBackupFailed,
              .text = made ? "a backup of the metadata was written to " + dir()
                           : "the metadata could not be backed up: " + made.error().message};
  env_.loop.Post([this, event = std::move(event)] { journal_.Note(event); });
}

std::string Backups::NameIn(std::string message) const {
  const MutexLock lock(mutex_);
  return kept_.empty() ? message : WithBackup(std::move(message), kept_.back().path);
}

void Backups::Fill(pb::BackupState* out) const {
  const MutexLock lock(mutex_);
  if (wanted_.directory().empty()) return;
  const Duration every = std::chrono::milliseconds(wanted_.every_ms());
  out->set_directory(wanted_.directory());
  out->set_every_ms(wanted_.every_ms());
  out->set_keep(std::max(1u, wanted_.keep()));
  out->set_backups(static_cast<uint32_t>(kept_.size()));
  int64_t newest_ns = started_ns_;
  if (!kept_.empty()) {
    const FoundBackup& newest = kept_.back();
    newest_ns = newest.header.time_ns;
    out->set_newest(newest.path);
    out->set_newest_ns(newest_ns);
    out->set_newest_bytes(newest.bytes);
  }
  out->set_failed_ns(failed_ns_);
  out->set_failure(failure_);
  out->set_late(std::chrono::nanoseconds(WallClock() - newest_ns) > 2 * every + kLateBackupMargin);
}

}  // namespace shoal::meta
