#include "client/trees/tree_work.h"

#include <sys/stat.h>

#include <random>

namespace shoal::api_internal {
namespace {

// What the workers of InParallel share.
struct ParallelSteps {
  EventLoop& loop;
  const Work& work;
  const size_t count;
  const std::function<Task<Status>(size_t)>& step;
  size_t next = 0;
  Status outcome = {};
};

Task<void> TakeSteps(ParallelSteps& steps) {
  for (size_t taken = 1; steps.outcome && steps.next < steps.count; ++taken) {
    Status done = CheckWanted(steps.work);
    if (done) done = co_await steps.step(steps.next++);
    if (steps.outcome) steps.outcome = std::move(done);
    if (taken % 64 == 0) co_await steps.loop.Yield();  // a step may never suspend, so let the loop's other tasks run
  }
}

}  // namespace

Task<Status> InParallel(Shared& shared, const Work& work, size_t count, std::function<Task<Status>(size_t)> step,
                        size_t width) {
  ParallelSteps steps{shared.link->loop, work, count, step};
  TaskGroup workers(shared.link->loop);
  for (size_t i = 0; i < width && steps.outcome && steps.next < count; ++i) workers.Spawn(TakeSteps(steps));
  co_await workers.Join();
  co_return steps.outcome;
}

std::unexpected<Error> FailAt(std::string_view path, Error error) {
  if (!path.empty()) error.message = std::string(path) + ": " + ToFsError(error).message;
  return Fail(std::move(error));
}

Task<Result<client::Attr>> AttrOfListed(Shared& shared, InodeId directory, const client::DirEntry& entry) {
  Result<client::Attr> attr = co_await shared.engine->GetAttr(shared.cred, entry.inode);
  if (attr || !IsGone(attr.error())) co_return attr;
  co_return co_await shared.engine->Lookup(shared.cred, directory, entry.name);
}

Task<Result<ListPage>> ReadListPage(Shared& shared, InodeId directory, uint64_t cookie) {
  CO_TRY_ASSIGN(client::DirPage read,
                co_await shared.engine->ReadDir(shared.cred, directory, cookie, kListEntries, kListBytes, true));
  ListPage page;
  page.end = read.end || read.entries.empty();
  for (client::DirEntry& entry : read.entries) {
    page.cookie = entry.cookie;
    if (!entry.attr.inode) {
      const Result<client::Attr> attr = co_await AttrOfListed(shared, directory, entry);
      if (!attr && IsGone(attr.error())) continue;
      CO_TRY_ASSIGN(entry.attr, attr);
      entry.inode = entry.attr.inode;
      entry.type = entry.attr.mode & S_IFMT;
    }
    page.entries.push_back(std::move(entry));
  }
  co_return page;
}

Task<Result<pb::GetAreasResponse>> AreasOver(Shared& shared, InodeId inode, bool exact, bool with_paths) {
  pb::GetAreasRequest request;
  request.set_inode(inode.value);
  request.set_exact(exact);
  request.set_paths(with_paths);
  co_return co_await shared.engine->GetAreas(shared.cred, request);
}

uint64_t RandomToken() {
  std::random_device random;
  return uint64_t{random()} << 32 | random();
}

FsStatus TreeOutcome(const Status& done, const TreeWork& work, std::string_view top) {
  if (!done) return ToFsStatus(done);
  if (work.failures.empty()) return {};
  const TreeWork::Failure& first = work.failures.front();
  FsError error = ToFsError(first.error);
  std::string path(top);
  if (!first.path.empty()) path += (path.ends_with('/') ? "" : "/") + first.path;
  error.message = path + ": " + error.message;
  if (work.failed > 1) error.message += " (and " + std::to_string(work.failed - 1) + " more)";
  return std::unexpected(std::move(error));
}

Task<Status> CloneBytes(Shared& shared, client::Opened& from, client::Handle& to, Work& work, bool restores) {
  if (from.attr.size == 0 && !restores) co_return Status{};
  // Clone up to the largest possible size in one call, so that the clone is of one instant even if the file's size has
  // changed.
  CO_TRY_ASSIGN(const uint64_t cloned,
                co_await shared.engine->CloneRange(*from.handle, 0, to, 0, kMaxFileSize, false, restores));
  work.bytes += cloned;
  if (cloned >= from.attr.size) co_return Status{};
  CO_TRY_ASSIGN(const client::Attr now, co_await shared.engine->GetAttr(shared.cred, from.attr.inode));
  // Fewer bytes were cloned than expected. That is no error if the source has changed: it was truncated meanwhile.
  if (now.change != from.attr.change) co_return Status{};
  co_return Fail(ErrorCode::kBusy, "only a part of the file could be cloned: try again");
}

Task<Result<client::Attr>> MakeSpecialLike(client::Engine& engine, const client::Cred& cred, client::Attr from,
                                           InodeId parent, std::string name) {
  if (S_ISLNK(from.mode)) {
    CO_TRY_ASSIGN(const std::string target, co_await engine.Readlink(cred, from.inode));
    co_return co_await engine.Symlink(cred, parent, name, target);
  }
  const uint32_t mode = (from.mode & S_IFMT) | client::kUnfinishedFileMode;
  co_return co_await engine.Mknod(cred, parent, name, mode, from.rdev);
}

}  // namespace shoal::api_internal
