#include <sys/stat.h>

#include "client/trees/tree_path.h"
#include "client/trees/tree_work.h"
#include "common/proto/meta.pb.h"

namespace shoal::api_internal {
namespace {

Error GivenUp() { return {ErrorCode::kCancelled, "the removal was given up"}; }

Status NoteTopRemoved(const Result<client::Attr>& removed, TreeWork& work) {
  if (removed) ++work.files;
  else work.AddFailure("", removed.error());
  return {};
}

// Empties `directory` recursively with one request per name, for a tree that is too deep for REMOVE_TREE.
// Returns true if the directory is now empty.
Task<Result<bool>> Empty(Shared* shared, InodeId directory, client::TreePath path, std::shared_ptr<TreeWork> work) {
  client::Engine& engine = *shared->engine;
  bool empty = true;
  for (uint64_t cookie = 0;;) {
    Result<client::DirPage> page =
        co_await engine.ReadDir(shared->cred, directory, cookie, kListEntries, kListBytes, false);
    if (!page && IsRetryable(page.error().code)) co_return Fail(std::move(page).error());
    if (!page) {
      work->AddFailure(path.Text(), page.error());
      co_return false;
    }
    for (const client::DirEntry& entry : page->entries) {
      if (work->given_up) co_return Fail(GivenUp());
      cookie = entry.cookie;
      const client::TreePath below = path.Below(entry.name);
      bool goes = true;
      if (S_ISDIR(entry.type)) {
        CO_TRY_ASSIGN(goes, co_await Empty(shared, entry.inode, below, work));
      }
      if (!goes) {
        empty = false;
        continue;
      }
      Result<client::Attr> removed = Fail(ErrorCode::kInternal);
      if (S_ISDIR(entry.type)) {
        removed = co_await engine.Rmdir(shared->cred, directory, entry.name);
      } else {
        removed = co_await engine.Unlink(shared->cred, directory, entry.name);
      }
      if (removed) {
        ++work->files;
      } else if (removed.error().code != ErrorCode::kNotFound) {
        work->AddFailure(below.Text(), removed.error());
        empty = false;
      }
    }
    if (page->end || page->entries.empty()) co_return empty;
  }
}

Task<Status> RemoveByNames(Shared* shared, InodeId parent, std::string name, InodeId top,
                           std::shared_ptr<TreeWork> work) {
  // Forget the failures of the metaserver's own attempt to remove the tree: this walk visits those entries again.
  work->failures.clear();
  work->failed = 0;
  const client::TreePath path;
  CO_TRY_ASSIGN(const bool empty, co_await Empty(shared, top, path, work));
  if (!empty) co_return Status{};
  co_return NoteTopRemoved(co_await shared->engine->Rmdir(shared->cred, parent, name), *work);
}

}  // namespace

Task<Status> RemoveTree(Shared* shared, InodeId parent, std::string name, client::Attr what,
                        std::shared_ptr<TreeWork> work) {
  if (!S_ISDIR(what.mode)) co_return NoteTopRemoved(co_await shared->engine->Unlink(shared->cred, parent, name), *work);
  pb::RemoveTreeRequest request;
  request.set_parent(parent.value);
  request.set_name(name);
  request.set_inode(what.inode.value);
  do {
    if (work->given_up) co_return Fail(GivenUp());
    Result<pb::RemoveTreeResponse> part = co_await shared->engine->RemoveTree(shared->cred, request);
    // Fall back to one request per name if the tree is too deep for
    // it. The position at which to resume lists a name for each level, so about 15,000 levels of long names exceed the
    // message size.
    if (!part && part.error().code == ErrorCode::kTooLarge)
      co_return co_await RemoveByNames(shared, parent, std::move(name), what.inode, work);
    if (!part) co_return Fail(std::move(part).error());
    work->files += part->removed();
    for (const pb::TreeFailure& failure : part->failures())
      work->AddFailure(failure.path(), {ErrorFromWire(failure.error()), failure.message()});
    request.mutable_places()->Swap(part->mutable_places());
  } while (request.places_size() > 0);
  co_return Status{};
}

}  // namespace shoal::api_internal
