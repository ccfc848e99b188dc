// Implements FileSystem::Undelete, which restores files and trees from the trash.
#include <algorithm>

#include "client/restore/live_path.h"
#include "client/restore/temporary_files.h"

namespace shoal {
namespace api_internal {
namespace {

// The state of one Undelete call, shared by the calling thread and its task on the event loop.
struct UndeleteWork : TreeWork {
  TemporaryFiles temporary;
};

// Carries out one Undelete call. Owned by the coroutine that awaits Run.
class Undeletion {
 public:
  Undeletion(Shared& shared, std::string path, UndeleteOptions options, UndeleteWork& work)
      : shared_(shared), path_(std::move(path)), options_(std::move(options)), work_(work), ended_(shared.link->loop) {}
  Task<Result<UndeleteResult>> Run();

 private:
  enum class State : uint8_t { kWaits, kBack, kTaken, kFailed };
  // Tracks a directory into which names are restored, so that its old mtime can be set after the last of them.
  struct Refilled {
    size_t missing = 0;
    const TrashedName* earliest = nullptr;
  };

  Task<Status> FindTarget();
  Task<Status> List(size_t level, bool everywhere);
  Task<Result<size_t>> HighestListable(size_t level);
  Status PlanPath();
  Task<Status> PlanBelow(bool of_predecessor);
  Task<Status> MarkIfTaken(UndeleteStep& step);
  Task<Status> Search(size_t level, bool everywhere);
  void Choose();
  Task<Status> ProtectSuccessors();
  Task<Status> Protect(const TrashedName& old, InodeId successor);
  Task<Status> Take(size_t index);
  Task<void> RestoreTime(const UndeleteStep& step);
  std::string PathOf(size_t index) const;

  Shared& shared_;
  const std::string path_;
  const UndeleteOptions options_;
  UndeleteWork& work_;
  LivePath live_;
  std::optional<Shared::Place> to_;
  std::vector<TrashedName> trash_;
  std::optional<UndeletePlan> plan_;
  std::vector<size_t> order_;
  std::vector<State> states_;  // indexed like plan_->steps
  WaitList ended_;             // woken whenever a step finishes
  std::unordered_map<InodeId, Refilled> refilled_;
  UndeleteResult result_;
};

Task<Result<UndeleteResult>> Undeletion::Run() {
  if (options_.before && options_.since > options_.before)
    co_return Fail(ErrorCode::kInvalidArgument, "the time 'since' is later than the time 'before'");
  CO_TRY(co_await FindTarget());
  const size_t nearest = to_ ? std::min(live_.depth(), live_.names.size() - 1) : live_.depth();
  CO_TRY(co_await Search(nearest, false));
  // If nothing was found, search again from higher up: a directory on the path may have been moved here, or removed and
  // made again.
  if (order_.empty()) {
    CO_TRY_ASSIGN(const size_t highest, co_await HighestListable(nearest));
    CO_TRY(co_await Search(highest, true));
  }
  CO_TRY(co_await ProtectSuccessors());
  states_.resize(plan_->steps.size());
  for (size_t index : order_) ++refilled_[plan_->steps[index].directory].missing;
  CO_TRY(co_await InParallel(shared_, work_, order_.size(), [&](size_t i) { return Take(order_[i]); }));
  result_.names = work_.files;
  result_.bytes = work_.bytes;
  if (result_.names || work_.failed) co_return result_;
  if (result_.taken)
    co_return Fail(ErrorCode::kExists, "other files have the names that were removed at " + path_ +
                                           ": move them away, or undelete to another path");
  if (work_.temporary.left)
    co_return Fail(ErrorCode::kNotFound, "the trash has only temporary files that programs removed at " + path_ +
                                             ": name one to bring it back");
  const std::string when = options_.since || options_.before ? " in that time" : "";
  co_return Fail(ErrorCode::kNotFound,
                 "the trash has nothing that was removed at " + path_ + when + ": see `shoal trash list`");
}

Task<Status> Undeletion::FindTarget() {
  CO_TRY_ASSIGN(live_, co_await WalkAsFarAsLive(shared_, path_));
  if (options_.to.empty()) co_return Status{};
  if (live_.names.empty()) co_return Fail(ErrorCode::kInvalidArgument, "the root directory can't get another path");
  CO_TRY_ASSIGN(const LivePath to, co_await WalkAsFarAsLive(shared_, options_.to));
  if (to.depth() + 1 < to.names.size())
    co_return Fail(ErrorCode::kNotFound, "the directory of " + options_.to + " does not exist: make it first");
  if (to.IsDirectory() || to.blocked) co_return Fail(ErrorCode::kExists, options_.to + " exists: give a new name");
  to_ = Shared::Place{to.directories.back(), to.names.back()};
  co_return Status{};
}

Task<Status> Undeletion::List(size_t level, bool everywhere) {
  pb::ListTrashRequest request;
  request.set_inode(live_.directories[level].value);
  request.set_path(live_.Below(level));
  request.set_everywhere(everywhere);
  const std::string prefix = request.path().empty() ? std::string() : request.path() + "/";
  const bool in_repository = IsInRepository(path_ + "/");
  trash_.clear();
  for (;;) {
    CO_TRY(CheckWanted(work_));
    CO_TRY_ASSIGN(const pb::ListTrashResponse part, co_await shared_.engine->ListTrash(shared_.cred, request));
    for (const pb::TrashEntry& entry : part.entries()) {
      trash_.push_back({entry.id(), entry.name(), S_ISDIR(entry.attr().mode()), entry.directory_removed(),
                        entry.path() == request.path(), entry.path().starts_with(prefix), entry.attr().btime_ns(),
                        entry.attr().mtime_ns(), in_repository || IsInRepository(entry.path()), false,
                        entry.attr().mode(), entry.attr().uid(), entry.attr().gid()});
    }
    if (!part.has_next()) co_return Status{};
    *request.mutable_from() = part.next();
  }
}

// Climbs the path from `level`, and returns the level of the highest directory reached before one that the caller may
// not list. A trash listing shows nothing below such a directory, so a search must not start above it.
Task<Result<size_t>> Undeletion::HighestListable(size_t level) {
  for (; level > 0; --level) {
    const auto page =
        co_await shared_.engine->ReadDir(shared_.cred, live_.directories[level - 1], 0, 1, kListBytes, false);
    if (!page && page.error().code == ErrorCode::kAccessDenied) break;
    CO_TRY(page);
  }
  co_return level;
}

Task<Status> Undeletion::Search(size_t level, bool everywhere) {
  CO_TRY(co_await List(level, everywhere));
  if (!work_.temporary.wanted) MarkTemporary(trash_, options_);
  plan_.emplace(trash_, options_);
  result_ = {};
  work_.temporary.left = 0;
  if (to_ || !live_.IsDirectory()) co_return PlanPath();
  CO_TRY(co_await PlanBelow(false));
  if (!order_.empty()) co_return Status{};
  co_return co_await PlanBelow(true);
}

void Undeletion::Choose() {
  order_ = plan_->Choose(result_);
  work_.temporary.left += plan_->CountTemporary();
}

Status Undeletion::PlanPath() {
  std::vector<const TrashedName*> way{plan_->LastAtPath(false)};
  if (!way.back()) return {};
  if (live_.blocked && !to_)
    return Fail(ErrorCode::kExists, "another file has the name " + live_.names[live_.depth()] +
                                        ": move it away, or undelete to another path");
  while (!to_ && live_.depth() + way.size() < live_.names.size()) {
    way.push_back(plan_->DirectoryOf(*way.back()));
    if (!way.back())
      return Fail(ErrorCode::kNotFound, "a directory above " + path_ + " is gone for good: undelete to another path");
  }
  InodeId directory = to_ ? to_->parent : live_.directories.back();
  size_t last = UndeleteStep::kLive;
  for (; !way.empty(); way.pop_back()) {
    const TrashedName* one = way.back();
    plan_->steps.push_back({one, last, directory, to_ ? to_->name : one->was.name(), false, way.size() > 1});
    last = plan_->steps.size() - 1;
    directory = InodeId(one->id.inode());
  }
  plan_->AddTrees(last);
  Choose();
  return {};
}

// Plans the restore of names below the path, which is a live directory. With `of_predecessor`, restores the names of a
// removed directory that had the same path, instead of the live directory's own.
Task<Status> Undeletion::PlanBelow(bool of_predecessor) {
  plan_->steps.clear();
  if (!of_predecessor) {
    plan_->AddNamesOfLiveDirectories();
  } else if (const TrashedName* old = plan_->LastAtPath(true)) {
    plan_->AddNamesOf(InodeId(old->id.inode()), live_.directories.back());
  }
  CO_TRY(
      co_await InParallel(shared_, work_, plan_->steps.size(), [&](size_t i) { return MarkIfTaken(plan_->steps[i]); }));
  plan_->AddTrees(0);
  Choose();
  co_return Status{};
}

Task<Status> Undeletion::MarkIfTaken(UndeleteStep& step) {
  const Result<client::Attr> there = co_await shared_.engine->Lookup(shared_.cred, step.directory, step.name);
  if (!there && EndsTreeWork(there.error())) co_return Fail(there.error());
  step.taken = there && IsLive(shared_, there->inode);
  // A database's journal, such as "x-wal", must not be restored beside a database that was changed or moved here after
  // the journal's removal. Mark such a journal as temporary, so that it is skipped, whichever process removed it.
  const std::string_view database = DatabaseOf(step.name);
  if (step.taken || database.empty() || work_.temporary.wanted) co_return Status{};
  const Result<client::Attr> live = co_await shared_.engine->Lookup(shared_.cred, step.directory, database);
  if (!live && EndsTreeWork(live.error())) co_return Fail(live.error());
  step.temporary = live && std::max(live->mtime_ns, live->ctime_ns) > step.trashed->removed_ns();
  co_return Status{};
}

// Tightens the permissions of live directories on the path that have replaced removed, private ones, so that the
// restored files are not exposed to other users.
Task<Status> Undeletion::ProtectSuccessors() {
  if (to_ || order_.empty()) co_return Status{};
  const UndeleteStep& first = plan_->steps[order_.front()];
  const TrashedName* old = plan_->DirectoryOf(*first.trashed);
  for (size_t level = live_.directories.size(); old && level-- > 0; old = plan_->DirectoryOf(*old)) {
    CO_TRY(co_await Protect(*old, live_.directories[level]));
  }
  co_return Status{};
}

// If the removed directory `old` was closed to other users, removes their permissions from `successor`, the directory
// that replaced it. Fails if `successor` has another owner.
Task<Status> Undeletion::Protect(const TrashedName& old, InodeId successor) {
  if (old.mode & S_IXOTH) co_return Status{};
  CO_TRY_ASSIGN(const client::Attr now, co_await shared_.engine->GetAttr(shared_.cred, successor));
  if (now.uid != old.uid)
    co_return Fail(
        ErrorCode::kExists,
        "the directory " + old.was.name() +
            " was private, and another user's has its name now: move that away, or undelete to another path");
  const uint32_t closed = (old.mode & S_IXGRP) && now.gid == old.gid ? S_IRWXO : S_IRWXO | S_IRWXG;
  if (!(now.mode & closed)) co_return Status{};
  client::AttrChange change;
  change.mode = now.mode & 07777 & ~closed;
  const Result<client::Attr> set = co_await shared_.engine->SetAttr(shared_.cred, successor, change);
  if (!set) co_return FailAt("the directory " + old.was.name() + " can't be made private again", set.error());
  co_return Status{};
}

Task<Status> Undeletion::Take(size_t index) {
  const UndeleteStep& step = plan_->steps[index];
  while (step.parent != UndeleteStep::kLive && states_[step.parent] == State::kWaits) co_await ended_.Wait();
  State state = step.parent == UndeleteStep::kLive ? State::kBack : states_[step.parent];
  Result<client::Attr> back;
  if (state == State::kBack)
    back = co_await shared_.engine->Undelete(shared_.cred, step.trashed->id, step.directory, step.name);
  if (!back) state = back.error().code == ErrorCode::kExists ? State::kTaken : State::kFailed;
  states_[index] = state;
  ended_.WakeAll();
  if (state == State::kBack) {
    ++work_.files;
    if (S_ISREG(back->mode) && back->nlink == 1) work_.bytes += back->size;
    co_await RestoreTime(step);
  } else if (state == State::kTaken) {
    ++result_.taken;
  } else if (!back) {
    if (EndsTreeWork(back.error()) || back.error().code == ErrorCode::kQuota) co_return Fail(back.error());
    work_.AddFailure(PathOf(index), back.error());
  }
  co_return Status{};
}

// Gives the step's directory its old mtime back once all its planned names are restored. Skips the live parent of the
// requested path, since the caller did not ask to restore that.
Task<void> Undeletion::RestoreTime(const UndeleteStep& step) {
  const TrashedName& trashed = *step.trashed;
  if (step.directory.value != trashed.was.directory()) co_return;
  if (step.parent == UndeleteStep::kLive && !trashed.below_path) co_return;
  // Find the first removal, which recorded the original mtime. Names removed in one batch share a removal time, and all
  // except the first recorded that time as the directory's mtime, so break ties by the recorded mtime.
  const auto order = [](const TrashedName& one) { return std::pair(one.removed_ns(), one.was.directory_mtime_ns()); };
  Refilled& directory = refilled_[step.directory];
  if (!directory.earliest || order(trashed) < order(*directory.earliest)) directory.earliest = &trashed;
  if (--directory.missing > 0) co_return;
  client::AttrChange change;
  change.mtime_ns = directory.earliest->was.directory_mtime_ns();
  // Best effort: it needs the owner's rights.
  (void)co_await shared_.engine->SetAttr(shared_.cred, step.directory, change);
}

// Returns the step's path relative to the requested path, for error messages. The names of live directories in between
// are unknown, and appear as ".../".
std::string Undeletion::PathOf(size_t index) const {
  std::string path;
  while (index != UndeleteStep::kLive && plan_->steps[index].trashed->below_path) {
    const UndeleteStep& step = plan_->steps[index];
    path = path.empty() ? step.name : step.name + "/" + path;
    index = step.parent;
    if (index == UndeleteStep::kLive && step.directory != live_.directories.back()) path = ".../" + path;
  }
  return path;
}

Task<Result<UndeleteResult>> UndeleteAt(Shared& shared, std::string path, UndeleteOptions options,
                                        std::shared_ptr<UndeleteWork> work) {
  Undeletion undeletion(shared, std::move(path), std::move(options), *work);
  co_return co_await undeletion.Run();
}

}  // namespace
}  // namespace api_internal

FsResult<UndeleteResult> FileSystem::Undelete(std::string_view path, const UndeleteOptions& options) {
  TemporaryFiles temporary;
  return Undelete(path, options, temporary);
}

FsResult<UndeleteResult> FileSystem::Undelete(std::string_view path, const UndeleteOptions& options,
                                              TemporaryFiles& temporary) {
  const auto work = std::make_shared<api_internal::UndeleteWork>();
  work->temporary = temporary;
  const auto result = shared_->Run(api_internal::UndeleteAt(*shared_, std::string(path), options, work), work);
  if (!work->given_up) temporary = work->temporary;
  if (!result) return api_internal::Failed(result);
  if (FsStatus all = TreeOutcome({}, *work, path); !all) return std::unexpected(std::move(all).error());
  return *result;
}

}  // namespace shoal
