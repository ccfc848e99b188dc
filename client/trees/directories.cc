// The library's directory calls: operations relative to an open directory, listing, and removing a tree.
#include <sys/stat.h>

#include <cerrno>

#include "client/api/shared.h"
#include "client/trees/tree_work.h"

namespace shoal {

using api_internal::DirectoryState;
using api_internal::Failed;
using api_internal::ListPage;
using api_internal::NotOpen;
using api_internal::Shared;
using api_internal::ToFileInfo;
using api_internal::ToFsStatus;
using api_internal::TreeWork;
using client::Attr;

// An open directory and the position of its listing. Owned by a Directory.
struct api_internal::DirectoryState {
  std::shared_ptr<Shared> shared;
  InodeId inode;
  ListPage page;
  size_t next = 0;  // index of the next entry in `page`
};

namespace {

// Resolves `path`, and returns the directory's inode and the first page of its listing.
Task<Result<std::pair<InodeId, ListPage>>> ListPath(Shared* shared, InodeId at, std::string path) {
  CO_TRY_ASSIGN(const Attr directory, co_await shared->WalkFrom(at, std::move(path), true));
  CO_TRY_ASSIGN(ListPage page, co_await ReadListPage(*shared, directory.inode, 0));
  co_return std::pair(directory.inode, std::move(page));
}

Task<Status> RemovePath(Shared* shared, std::string path, std::shared_ptr<TreeWork> work) {
  CO_TRY_ASSIGN(const Shared::Place place, co_await shared->WalkParent(std::move(path)));
  if (place.name.empty()) co_return Fail(ErrorCode::kBusy, "the root directory can't be removed");
  if (!place.IsName()) co_return Fail(ErrorCode::kInvalidArgument, "the path ends with . or ..");
  CO_TRY_ASSIGN(const Attr what, co_await shared->FindAt(place));
  co_return co_await api_internal::RemoveTree(shared, place.parent, place.name, what, work);
}

}  // namespace

FsResult<std::optional<ListEntry>> Directory::Next() {
  if (!state_) return NotOpen();
  DirectoryState& state = *state_;
  while (state.next == state.page.entries.size()) {
    if (state.page.end) return std::nullopt;
    Result<ListPage> page = state.shared->Run(ReadListPage(*state.shared, state.inode, state.page.cookie));
    // If the directory has been removed meanwhile, end the listing without an error.
    if (!page && page.error().code == ErrorCode::kStale) page = ListPage{.end = true};
    if (!page) return Failed(page);
    state.page = std::move(*page);
    state.next = 0;
  }
  client::DirEntry& entry = state.page.entries[state.next++];
  return ListEntry{std::move(entry.name), ToFileInfo(entry.attr)};
}

FsResult<File> Directory::Open(std::string_view path, const OpenOptions& options) const {
  return state_ ? state_->shared->OpenAt(state_->inode, path, options) : NotOpen();
}

FsResult<Directory> Directory::OpenDirectory(std::string_view path) const {
  return state_ ? state_->shared->OpenDirectoryAt(state_->inode, path) : NotOpen();
}

FsResult<FileInfo> Directory::Stat(std::string_view path) const {
  return state_ ? state_->shared->StatAt(state_->inode, path, true) : NotOpen();
}

FsResult<FileInfo> Directory::Lstat(std::string_view path) const {
  return state_ ? state_->shared->StatAt(state_->inode, path, false) : NotOpen();
}

FsStatus Directory::Mkdir(std::string_view path, uint32_t mode) const {
  return state_ ? ToFsStatus(state_->shared->MkdirAt(state_->inode, path, mode)) : NotOpen();
}

FsStatus Directory::Unlink(std::string_view path) const {
  return state_ ? ToFsStatus(state_->shared->RemoveAt(state_->inode, path, Shared::Victim::kFile)) : NotOpen();
}

FsStatus Directory::Rmdir(std::string_view path) const {
  return state_ ? ToFsStatus(state_->shared->RemoveAt(state_->inode, path, Shared::Victim::kDirectory)) : NotOpen();
}

FsStatus Directory::Rename(std::string_view from, const Directory& other, std::string_view to, bool replace) const {
  if (!state_ || !other.state_) return NotOpen();
  if (state_->shared != other.state_->shared)
    return api_internal::Refused<FsStatus>(ErrorCode::kCrossDevice, "the directories are not of one FileSystem");
  return ToFsStatus(state_->shared->RenameAt(state_->inode, from, other.state_->inode, to, replace));
}

FsResult<Directory> Shared::OpenDirectoryAt(InodeId at, std::string_view path) {
  auto opened = Run(ListPath(this, at, std::string(path)));
  if (!opened) return Failed(opened);
  Directory directory;
  directory.state_ = std::make_shared<DirectoryState>(shared_from_this(), opened->first, std::move(opened->second));
  return directory;
}

FsResult<Directory> FileSystem::OpenDirectory(std::string_view path) {
  return shared_->OpenDirectoryAt(shared_->root, path);
}

FsResult<std::vector<ListEntry>> FileSystem::List(std::string_view path) {
  TRY_ASSIGN(Directory directory, OpenDirectory(path));
  std::vector<ListEntry> entries;
  for (;;) {
    TRY_ASSIGN(std::optional<ListEntry> entry, directory.Next());
    if (!entry) return entries;
    entries.push_back(std::move(*entry));
  }
}

FsStatus FileSystem::RemoveTree(std::string_view path) {
  const auto work = std::make_shared<TreeWork>();
  return TreeOutcome(shared_->Run(RemovePath(shared_.get(), std::string(path), work), work), *work, path);
}

}  // namespace shoal
