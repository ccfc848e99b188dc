// FileSystem::Restore and Undo. They find the snapshot to go back to, take a backup snapshot of the present state, and
// revert the differences between the two.
#include <algorithm>
#include <ctime>

#include "client/restore/live_path.h"
#include "client/restore/revert_own_file.h"
#include "client/restore/revert_plan.h"
#include "client/restore/snapshots.h"
#include "client/restore/temporary_files.h"

namespace shoal {
namespace api_internal {
namespace {

// The state of one Restore or Undo call. Shared by the caller and the task that does the work.
struct RevertWork : TreeWork {
  std::string path;
  std::string snapshot;           // the snapshot to restore; set only by Restore
  std::optional<UndoScope> undo;  // whose changes to revert; set only by Undo
  bool dry_run = false;
  RevertSource source;
  pb::SnapshotInfo backup;                // the snapshot taken before reverting; its number is 0 if there is none
  std::optional<OwnFileRevert> own_file;  // set if a single file is restored without that snapshot
  TreePlan plan;
};

std::string UtcText(int64_t ns, const char* format = "%F %T UTC") {
  const time_t seconds = ns / 1'000'000'000;
  tm parts{};
  char text[64];
  return {text, std::strftime(text, sizeof text, format, gmtime_r(&seconds, &parts))};
}

Task<Status> FindForRestore(Shared& shared, RevertWork& work) {
  CO_TRY_ASSIGN(work.source, co_await FindSource(shared, work.path, work.snapshot));
  co_return Status{};
}

Task<Status> FindForUndo(Shared& shared, RevertWork& work) {
  RevertSource& source = work.source;
  CO_TRY_ASSIGN(source.directory, co_await WalkToLiveDirectory(shared, work.path));
  CO_TRY_ASSIGN(const auto all, co_await SnapshotsOver(shared, source.directory));
  if (all.empty())
    co_return Fail(ErrorCode::kNotFound,
                   work.path + " is in no snapshot, and undo needs one: see `shoal snapshot schedule`");
  for (const pb::SnapshotInfo& one : all) {
    if (one.record().created_ns() <= work.undo->since_ns) source.snapshot = one;
  }
  if (!source.snapshot.number())
    co_return Fail(ErrorCode::kNotFound, work.path + " has no snapshot from before " + UtcText(work.undo->since_ns) +
                                             "; the oldest is '" + all[0].record().name() + "' of " +
                                             UtcText(all[0].record().created_ns()) + ": give a later time");
  CO_TRY_ASSIGN(source.top, co_await DirectoryAsOf(shared, source.directory, source.snapshot.number()));
  co_return Status{};
}

// Plans the revert by comparing the old snapshot with the backup snapshot, or with the live tree if there is no backup
// yet. Returns false if there is nothing to revert.
Task<Result<bool>> MakeRevertPlan(Shared& shared, RevertWork& work) {
  const uint64_t to = work.backup.number();
  CO_TRY(co_await FindDifferences(shared, work, work.source, to, work.plan));
  if (work.undo) {
    CO_TRY(co_await LimitToUser(shared, work, *work.undo, work.source.snapshot.number(), to, work.plan));
  }
  CO_TRY(co_await PlanFiles(shared, work, work.plan));
  CO_TRY(CheckWanted(work));
  co_return !ReportPlan(work.plan, [](const Change& change) { return change.kind == Change::Kind::kConflict; });
}

std::string BackupName(const Shared& shared, const RevertWork& work) {
  return (work.undo ? "before-undo-" : "before-restore-") + UtcText(shared.engine->Clock(), "%Y%m%d-%H%M%S");
}

// Takes a backup snapshot before reverting, of the same directory as the snapshot being restored. Snapshots only the
// reverted tree instead if the tree has moved out of that directory, the caller does not own that directory, or
// something in it delays the snapshot. A dry run only checks that it could.
Task<Status> TakeBackup(Shared& shared, RevertWork& work) {
  constexpr Duration kWholeAreaTime = 3s;
  CO_TRY_ASSIGN(const pb::GetAreasResponse over, co_await AreasOver(shared, work.source.directory));
  InodeId area(work.source.snapshot.record().area());
  if (std::ranges::count(over.areas(), area.value, &pb::AreaInfo::inode) == 0) area = work.source.directory;
  const std::string stem = BackupName(shared, work);
  for (int number = 1;;) {
    std::string name = stem;
    if (number > 1) name += "-" + std::to_string(number);
    // Avoid a name that a snapshot of an enclosing directory has: in `.snapshots`, one would hide the other.
    CO_TRY_ASSIGN(const auto namesakes, co_await SnapshotsOver(shared, work.source.directory, name, true));
    Result<pb::SnapshotInfo> taken = Fail(ErrorCode::kExists);
    const bool wider = area != work.source.directory;
    if (namesakes.empty())
      taken = co_await TakeSnapshotOf(shared, area, name, wider ? kWholeAreaTime : Duration{}, work.dry_run);
    if (taken) {
      work.backup = std::move(*taken);
      co_return Status{};
    }
    const ErrorCode code = taken.error().code;
    if (code == ErrorCode::kExists) {
      ++number;
    } else if (wider && (code == ErrorCode::kNotPermitted || code == ErrorCode::kBusy)) {
      area = work.source.directory;
    } else {
      co_return FailAt("nothing was changed, because no snapshot could be taken first", taken.error());
    }
  }
}

Task<Status> DropBackup(Shared& shared, std::shared_ptr<RevertWork> work) {
  const uint64_t number = std::exchange(work->backup, {}).number();
  if (number) (void)co_await DropSnapshot(shared, number);
  co_return Status{};
}

// Plans the revert. On success, the plan is to be applied if `work->backup` or `work->own_file` is set, except in a
// dry run.
Task<Status> PrepareRevert(Shared& shared, std::shared_ptr<RevertWork> work) {
  const auto find = work->undo ? FindForUndo : FindForRestore;
  CO_TRY(co_await find(shared, *work));
  CO_TRY_ASSIGN(const bool differs, co_await MakeRevertPlan(shared, *work));
  if (!differs) co_return Status{};
  const Status taken = co_await TakeBackup(shared, *work);
  const ErrorCode code = taken ? ErrorCode::kOk : taken.error().code;
  if ((code == ErrorCode::kAccessDenied || code == ErrorCode::kNotPermitted) && IsSingleFile(work->source)) {
    const std::string suffix = "." + BackupName(shared, *work);
    CO_TRY_ASSIGN(work->own_file, co_await PlanOwnFile(shared, work->source, work->plan, suffix));
    co_return Status{};
  }
  if (!taken || work->dry_run) co_return taken;
  const Result<bool> still = co_await MakeRevertPlan(shared, *work);
  if (!still.value_or(false)) (void)co_await DropBackup(shared, work);
  CO_TRY(still);
  co_return Status{};
}

Task<Status> ApplyRevert(Shared& shared, std::shared_ptr<RevertWork> work) {
  if (work->own_file) co_return co_await RestoreOwnFile(shared, *work, work->source, work->plan, *work->own_file);
  co_return co_await ApplyRevertPlan(shared, *work, work->plan);
}

FsResult<RevertResult> RunRevert(Shared& shared, const std::shared_ptr<RevertWork>& work,
                                 const std::function<bool(const Change&)>& each) {
  const LongCall call;
  if (const Status prepared = shared.Run(PrepareRevert(shared, work), work); !prepared) return Failed(prepared);
  RevertResult result{work->source.snapshot.record().name(), work->backup.record().name()};
  const bool wanted = ReportPlan(work->plan, [&](const Change& change) {
    ++(change.kind == Change::Kind::kConflict ? result.conflicts : result.reverted);
    return !each || each(change);
  });
  if (!wanted) {
    (void)shared.Run(DropBackup(shared, work));
    return Refused<FsResult<RevertResult>>(ErrorCode::kCancelled, "the call was given up, and nothing was changed");
  }
  if (work->dry_run || (result.backup.empty() && !work->own_file)) return result;
  FsStatus done = TreeOutcome(shared.Run(ApplyRevert(shared, work), work), *work, work->path);
  if (work->own_file && !work->own_file->kept.empty()) {
    const std::string path = work->path.starts_with('/') ? work->path : "/" + work->path;
    result.backup = path.substr(0, path.rfind('/') + 1) + work->own_file->kept;
  }
  if (done) return result;
  if (!work->own_file) done.error().message += "; snapshot '" + result.backup + "' has everything as it was before";
  else if (work->own_file->in_place) done.error().message += "; if it has changed, see " + result.backup;
  return std::unexpected(std::move(done).error());
}

}  // namespace
}  // namespace api_internal

FsResult<RevertResult> FileSystem::Restore(std::string_view path, std::string_view snapshot, bool dry_run,
                                           const std::function<bool(const Change&)>& each) {
  const auto work = std::make_shared<api_internal::RevertWork>();
  work->path = path;
  work->snapshot = snapshot;
  work->dry_run = dry_run;
  return RunRevert(*shared_, work, each);
}

FsResult<RevertResult> FileSystem::Undo(std::string_view directory, uint32_t uid, FileTime since, bool dry_run,
                                        const std::function<bool(const Change&)>& each) {
  const auto work = std::make_shared<api_internal::RevertWork>();
  work->path = directory;
  work->undo =
      api_internal::UndoScope{uid, since.time_since_epoch().count(), api_internal::IsInRepository(work->path + "/")};
  work->dry_run = dry_run;
  return RunRevert(*shared_, work, each);
}

}  // namespace shoal
