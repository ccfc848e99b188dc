// MoveAcross: copies, checks that the originals are unchanged, and removes each only while it still is.
#include <cstdio>
#include <unordered_map>

#include "client/trees/tree_work.h"

namespace shoal::api_internal {
namespace {

// Lives in the coroutine that awaits Run.
class TreeMove {
 public:
  TreeMove(Shared& shared, std::shared_ptr<TreeWork> work)
      : shared_(shared), engine_(*shared.engine), work_(std::move(work)) {}
  Task<Status> Run(const Shared::Place& from, const Shared::Place& to, bool replace);

 private:
  Task<Status> CopyAndCheck(const Shared::Place& from, const Shared::Place& part);
  Task<Status> CheckUnchanged(const Original& original);
  Task<bool> Discard(const Shared::Place& part);
  Task<Status> RemoveOriginals();
  Task<Status> RemoveFile(const std::vector<const Original*>& names);
  Status NoteLeft(const Original& original, Error why);

  Shared& shared_;
  client::Engine& engine_;
  const std::shared_ptr<TreeWork> work_;
  std::deque<Original> originals_;
};

Task<Status> TreeMove::Run(const Shared::Place& from, const Shared::Place& to, bool replace) {
  const Shared::Place part{to.parent, client::TemporaryName(client::kUnfinishedMovePrefix, RandomToken())};
  Status placed = co_await CopyAndCheck(from, part);
  if (placed) {
    const uint32_t flags = replace ? 0 : RENAME_NOREPLACE;
    const auto renamed = co_await engine_.Rename(shared_.cred, part.parent, part.name, to.parent, to.name, flags);
    if (!renamed) placed = Fail(renamed.error());
  }
  if (!placed) {
    const bool discarded = co_await Discard(part);
    if (!discarded) placed.error().message += "; remove " + part.name + " from the target's directory";
    co_return placed;
  }
  const Status removed = co_await RemoveOriginals();
  if (!removed) work_->AddFailure("", removed.error());
  co_return Status{};
}

Task<Status> TreeMove::CopyAndCheck(const Shared::Place& from, const Shared::Place& part) {
  CO_TRY(co_await engine_.SyncAll(shared_.cred));  // else this client's earlier writes would look like changes
  CO_TRY_ASSIGN(const client::Attr top, co_await shared_.FindAt(from));
  originals_.push_back({from.parent, from.name, {}, top});
  const Status copied = co_await CopyTreeToMove(&shared_, top, part.parent, part.name, work_, &originals_);
  const std::vector<TreeWork::Failure> failures = std::exchange(work_->failures, {});
  work_->failed = 0;
  CO_TRY(copied);
  if (!failures.empty()) co_return FailAt(failures[0].path, failures[0].error);
  CO_TRY(co_await engine_.SyncAll(shared_.cred));
  co_return co_await InParallel(shared_, *work_, originals_.size(),
                                [&](size_t i) { return CheckUnchanged(originals_[i]); });
}

Task<Status> TreeMove::CheckUnchanged(const Original& original) {
  const Result<client::Attr> now = co_await engine_.GetAttr(shared_.cred, original.attr.inode);
  if (!now && !IsGone(now.error())) co_return FailAt(original.path.Text(), now.error());
  if (now && now->change == original.attr.change && now->mtime_ns == original.attr.mtime_ns) co_return Status{};
  const Error changed{ErrorCode::kBusy, "it changed while it was copied: stop its writers, and try again"};
  co_return FailAt(original.path.Text(), changed);
}

// False: something may be left.
Task<bool> TreeMove::Discard(const Shared::Place& part) {
  const Result<client::Attr> made = co_await shared_.FindAt(part);
  if (!made) co_return IsGone(made.error());
  const auto removal = std::make_shared<TreeWork>();
  const Status removed = co_await RemoveTree(&shared_, part.parent, part.name, *made, removal);
  co_return removed.has_value() && removal->failed == 0;
}

Task<Status> TreeMove::RemoveOriginals() {
  std::unordered_map<InodeId, std::vector<const Original*>> files;
  for (const Original& one : originals_) {
    if (!S_ISDIR(one.attr.mode)) files[one.attr.inode].push_back(&one);
  }
  auto next = files.begin();
  CO_TRY(co_await InParallel(shared_, *work_, files.size(), [&](size_t) { return RemoveFile(next++->second); }));
  for (auto one = originals_.rbegin(); one != originals_.rend(); ++one) {
    if (!S_ISDIR(one->attr.mode)) continue;
    CO_TRY(CheckWanted(*work_));
    const Result<client::Attr> removed = co_await engine_.Rmdir(shared_.cred, one->directory, one->name);
    if (removed || (removed.error().code == ErrorCode::kNotEmpty && work_->failed > 0)) continue;
    CO_TRY(NoteLeft(*one, removed.error()));
  }
  co_return Status{};
}

// In turn, since each removal raises the file's change counter.
Task<Status> TreeMove::RemoveFile(const std::vector<const Original*>& names) {
  client::Attr expected = names[0]->attr;
  for (const Original* one : names) {
    const Result<client::Attr> left = co_await engine_.Unlink(shared_.cred, one->directory, one->name, &expected);
    if (!left) co_return NoteLeft(*one, left.error());
    expected = *left;
  }
  co_return Status{};
}

Status TreeMove::NoteLeft(const Original& original, Error why) {
  if (EndsTreeWork(why)) return Fail(std::move(why));
  if (IsGone(why)) why = {ErrorCode::kBusy, "it changed after it was copied: compare it with the copy"};
  work_->AddFailure(original.path.Text(), std::move(why));
  return {};
}

}  // namespace

Task<Status> MoveAcross(Shared* shared, Shared::Place from, Shared::Place to, bool replace,
                        std::shared_ptr<TreeWork> work) {
  TreeMove move(*shared, std::move(work));
  co_return co_await move.Run(from, to, replace);
}

}  // namespace shoal::api_internal
