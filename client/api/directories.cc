// Directories as a whole: listed, removed, copied, cloned, moved.
#include <sys/stat.h>

#include <cerrno>

#include "client/api/shared.h"
#include "client/api/trees.h"

namespace shoal {

using api_internal::DirectoryState;
using api_internal::Failed;
using api_internal::kListBytes;
using api_internal::kListEntries;
using api_internal::Shared;
using api_internal::ToFileInfo;
using api_internal::TreeWork;
using client::Attr;

namespace {

// A part of a listing. A plain value.
struct Page {
  std::vector<ListEntry> entries;
  uint64_t cookie = 0;  // of the last one
  bool end = false;
};

}  // namespace

// A listing. Owner: its Directory.
struct api_internal::DirectoryState {
  std::shared_ptr<Shared> shared;
  InodeId inode;
  Page page;
  size_t next = 0;  // in the page
};

namespace {

Task<Result<Page>> ReadPage(Shared* shared, InodeId directory, uint64_t cookie) {
  Result<client::DirPage> read =
      co_await shared->engine->ReadDir(shared->cred, directory, cookie, kListEntries, kListBytes, true);
  Page page;
  if (!read && read.error().code == ErrorCode::kStale && cookie) {  // removed meanwhile, so nothing is in it
    page.end = true;
    co_return page;
  }
  if (!read) co_return Fail(std::move(read).error());
  page.end = read->end || read->entries.empty();
  for (client::DirEntry& entry : read->entries) {
    page.cookie = entry.cookie;
    if (!entry.attr.inode) {
      Result<Attr> attr = co_await shared->engine->GetAttr(shared->cred, entry.inode);
      if (!attr && api_internal::IsGone(attr.error())) continue;
      if (!attr) co_return Fail(std::move(attr).error());
      entry.attr = *attr;
    }
    page.entries.push_back({std::move(entry.name), ToFileInfo(entry.attr)});
  }
  co_return page;
}

// The first one, and which directory it is.
Task<Result<std::pair<InodeId, Page>>> OpenPath(Shared* shared, std::string path) {
  Result<Attr> directory = co_await shared->Walk(std::move(path), true);
  if (!directory) co_return Fail(std::move(directory).error());
  Result<Page> page = co_await ReadPage(shared, directory->inode, 0);
  if (!page) co_return Fail(std::move(page).error());
  co_return std::pair(directory->inode, std::move(*page));
}

Task<Status> RemovePath(Shared* shared, std::string path, std::shared_ptr<TreeWork> work) {
  Result<Shared::Place> place = co_await shared->WalkParent(std::move(path));
  if (!place) co_return Fail(std::move(place).error());
  if (place->name.empty()) co_return Fail(ErrorCode::kBusy, "the root directory can't be removed");
  if (!place->IsName()) co_return Fail(ErrorCode::kInvalidArgument, "the path ends with . or ..");
  Result<Attr> what = co_await shared->FindAt(*place);
  if (!what) co_return Fail(std::move(what).error());
  Status done =
      co_await api_internal::RemoveTree(shared, place->parent, std::move(place->name), std::move(*what), work);
  co_return done;
}

Task<Status> CopyPath(Shared* shared, std::string from, std::string to, std::shared_ptr<TreeWork> work) {
  Result<Attr> source = co_await shared->Walk(from, false);
  if (!source) co_return Fail(std::move(source).error());
  Result<Shared::Place> place = co_await shared->WalkParent(std::move(to));
  if (!place) co_return Fail(std::move(place).error());
  if (!place->IsName()) co_return Fail(ErrorCode::kExists, "there is a directory with the new name");
  if (place->slash && !S_ISDIR(source->mode))
    co_return Fail(ErrorCode::kNotDirectory, "the new name ends with a slash, and the source is not a directory");
  Result<Attr> there = co_await shared->engine->Lookup(shared->cred, place->parent, place->name);
  if (there && there->inode == source->inode) co_return Fail(ErrorCode::kInvalidArgument, "both are the same file");
  if (there && S_ISDIR(there->mode)) co_return Fail(ErrorCode::kExists, "there is a directory with the new name");
  if (!there && there.error().code != ErrorCode::kNotFound) co_return Fail(std::move(there).error());
  if (there && S_ISLNK(source->mode)) {  // it would take the place of the bytes that it leads to
    Result<Attr> behind = co_await shared->Walk(std::move(from), true);
    if (behind && behind->inode == there->inode) co_return Fail(ErrorCode::kInvalidArgument, "both are the same file");
    if (!behind && behind.error().code >= ErrorCode::kIo) co_return Fail(std::move(behind).error());
  }
  Status done =
      co_await api_internal::CopyTree(shared, std::move(*source), place->parent, std::move(place->name), work);
  co_return done;
}

Task<Status> MovePath(Shared* shared, std::string from, std::string to, bool replace, std::shared_ptr<TreeWork> work) {
  CO_TRY_ASSIGN(const Shared::Place source, co_await shared->WalkParent(std::move(from)));
  CO_TRY_ASSIGN(const Shared::Place target, co_await shared->WalkParent(std::move(to)));
  co_return co_await api_internal::MoveAcross(shared, source, target, replace, work);
}

Task<Status> ClonePath(Shared* shared, std::string from, std::string to, std::shared_ptr<TreeWork> work) {
  CO_TRY_ASSIGN(const Attr source, co_await shared->Walk(std::move(from), false));
  CO_TRY_ASSIGN(const Shared::Place place, co_await shared->WalkParent(to));
  Result<Attr> there;
  if (place.IsName()) there = co_await shared->engine->Lookup(shared->cred, place.parent, place.name);
  if (there) co_return Fail(ErrorCode::kExists, to + " exists: give the clone a new name");
  if (there.error().code != ErrorCode::kNotFound) co_return Fail(std::move(there).error());
  if (place.slash && !S_ISDIR(source.mode))
    co_return Fail(ErrorCode::kNotDirectory, "the new name ends with a slash, and the source is not a directory");
  if (!IsLive(*shared, place.parent))
    co_return Fail(ErrorCode::kReadOnly, to + " is in a snapshot, which never changes");
  CO_TRY(co_await api_internal::CloneTree(shared, source, place.parent, place.name, work));
  // If somebody has renamed the clone already, everything is synced.
  there = co_await shared->engine->Lookup(shared->cred, place.parent, place.name);
  const InodeId top = there ? there->inode : InodeId();
  co_return co_await shared->engine->SyncAll(shared->cred, top);
}

}  // namespace

FsResult<std::optional<ListEntry>> Directory::Next() {
  if (!state_) return api_internal::NotOpen();
  DirectoryState& state = *state_;
  while (state.next == state.page.entries.size()) {
    if (state.page.end) return std::nullopt;
    Result<Page> page = state.shared->Run(ReadPage(state.shared.get(), state.inode, state.page.cookie));
    if (!page) return Failed(page);
    state.page = std::move(*page);
    state.next = 0;
  }
  return std::move(state.page.entries[state.next++]);
}

FsResult<Directory> FileSystem::OpenDirectory(std::string_view path) {
  Result<std::pair<InodeId, Page>> opened = shared_->Run(OpenPath(shared_.get(), std::string(path)));
  if (!opened) return Failed(opened);
  Directory directory;
  directory.state_ = std::make_shared<DirectoryState>(shared_, opened->first, std::move(opened->second));
  return directory;
}

FsResult<std::vector<ListEntry>> FileSystem::List(std::string_view path) {
  FsResult<Directory> directory = OpenDirectory(path);
  if (!directory) return std::unexpected(std::move(directory).error());
  std::vector<ListEntry> entries;
  for (;;) {
    FsResult<std::optional<ListEntry>> entry = directory->Next();
    if (!entry) return std::unexpected(std::move(entry).error());
    if (!*entry) return entries;
    entries.push_back(std::move(**entry));
  }
}

FsStatus FileSystem::RemoveTree(std::string_view path) {
  const auto work = std::make_shared<TreeWork>();
  return TreeOutcome(shared_->Run(RemovePath(shared_.get(), std::string(path), work), work), *work, path);
}

FsStatus FileSystem::CopyTree(std::string_view from, std::string_view to) {
  const auto work = std::make_shared<TreeWork>();
  return TreeOutcome(shared_->Run(CopyPath(shared_.get(), std::string(from), std::string(to), work), work), *work,
                     from);
}

FsStatus FileSystem::Move(std::string_view from, std::string_view to, bool replace) {
  if (FsStatus renamed = Rename(from, to, replace); renamed || renamed.error().number != EXDEV) return renamed;
  const auto work = std::make_shared<TreeWork>();
  const Status placed = shared_->Run(MovePath(shared_.get(), std::string(from), std::string(to), replace, work), work);
  FsStatus moved = TreeOutcome(placed, *work, from);
  if (placed && !moved) moved.error().message += "; that stays, and the copy is at " + std::string(to);
  return moved;
}

FsStatus FileSystem::Clone(std::string_view from, std::string_view to) {
  const auto work = std::make_shared<TreeWork>();
  return TreeOutcome(shared_->Run(ClonePath(shared_.get(), std::string(from), std::string(to), work), work), *work,
                     from);
}

}  // namespace shoal
