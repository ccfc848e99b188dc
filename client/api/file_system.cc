// shoal::FileSystem.
#include "client/include/shoal/file_system.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "client/api/shared.h"

namespace shoal {

using api_internal::Failed;
using api_internal::FileState;
using api_internal::Shared;
using api_internal::ToFileInfo;
using api_internal::ToFsError;
using api_internal::ToFsStatus;
using client::Attr;
using client::AttrChange;
using Place = Shared::Place;

namespace {

int FlagsOf(const OpenOptions& options) {
  int flags = options.write ? (options.read ? O_RDWR : O_WRONLY) : O_RDONLY;
  if (options.create) flags |= O_CREAT;
  if (options.exclusive) flags |= O_EXCL;
  if (options.truncate) flags |= O_TRUNC;
  if (options.append) flags |= O_APPEND;
  return flags;
}

// The name may be a symbolic link: then what it points to is opened, or made.
Task<Result<client::Opened>> CreatePath(Shared* shared, std::string path, OpenOptions options) {
  InodeId start = shared->root;
  for (int links = 0; links <= api_internal::kMaxLinks; ++links) {
    CO_TRY_ASSIGN(const Place place, co_await shared->WalkParentFrom(start, std::move(path)));
    if (!place.IsName() && options.exclusive) co_return Fail(ErrorCode::kExists, "the path is a directory");
    if (!place.IsName() || place.slash) co_return Fail(ErrorCode::kIsDirectory, "the path is that of a directory");
    Result<client::Opened> created =
        co_await shared->engine->Create(shared->cred, place.parent, place.name, options.mode, FlagsOf(options));
    if (created || options.exclusive) co_return created;
    Result<Attr> there = co_await shared->engine->Lookup(shared->cred, place.parent, place.name);
    if (!there || !S_ISLNK(there->mode)) co_return created;
    CO_TRY_ASSIGN(path, co_await shared->engine->Readlink(shared->cred, there->inode));
    start = path.starts_with('/') ? shared->root : place.parent;
  }
  co_return Fail(ErrorCode::kTooManySymlinks);
}

Task<Result<client::Opened>> OpenPath(Shared* shared, std::string path, OpenOptions options) {
  int flags = FlagsOf(options);
  bool changes = options.create || options.truncate || options.append;
  if (changes && !options.write)
    co_return Fail(ErrorCode::kInvalidArgument, "create, truncate and append require write");
  if (options.create) co_return co_await CreatePath(shared, std::move(path), options);
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true, options.read));
  if (S_ISDIR(attr.mode)) co_return Fail(ErrorCode::kIsDirectory, "the path is a directory");
  co_return co_await shared->engine->Open(shared->cred, attr.inode, flags & ~(O_CREAT | O_EXCL));
}

Task<Result<Attr>> ChangePath(Shared* shared, std::string path, AttrChange change) {
  Result<Attr> attr = co_await shared->Walk(std::move(path), true);
  if (!attr) co_return attr;
  co_return co_await shared->engine->SetAttr(shared->cred, attr->inode, change);
}

Task<Result<std::string>> ReadlinkPath(Shared* shared, std::string path) {
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), false));
  if (!S_ISLNK(attr.mode)) co_return Fail(ErrorCode::kInvalidArgument, "not a symbolic link");
  co_return co_await shared->engine->Readlink(shared->cred, attr.inode);
}

Task<Result<std::string>> GetXattrPath(Shared* shared, std::string path, std::string name) {
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true));
  co_return co_await shared->engine->GetXattr(shared->cred, attr.inode, name);
}

Task<Status> SetXattrPath(Shared* shared, std::string path, std::string name, std::optional<std::string> value,
                          uint32_t flags = 0) {
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true));
  Status status;
  if (value) {
    status = co_await shared->engine->SetXattr(shared->cred, attr.inode, name, *value, flags);
  } else {
    status = co_await shared->engine->RemoveXattr(shared->cred, attr.inode, name);
  }
  co_return status;
}

Task<Result<std::vector<std::string>>> ListXattrPath(Shared* shared, std::string path) {
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true));
  co_return co_await shared->engine->ListXattr(shared->cred, attr.inode);
}

Task<Result<client::FsStat>> StatfsPath(Shared* shared, std::string path) {
  CO_TRY_ASSIGN(const Attr attr, co_await shared->Walk(std::move(path), true));
  co_return co_await shared->engine->StatFs(shared->cred, attr.inode);
}

FsResult<SpaceInfo> ToSpaceInfo(const Result<client::FsStat>& stat) {
  if (!stat) return Failed(stat);
  return SpaceInfo{stat->capacity_bytes, stat->free_bytes, stat->inodes - stat->free_inodes, stat->copies};
}

}  // namespace

FileSystem::FileSystem(std::shared_ptr<Shared> shared) : shared_(std::move(shared)) {}
// Files that were just closed may still have it (File::Close).
FileSystem::~FileSystem() {
  shared_->left = true;
  if (shared_->WhyRefused()) return;
  (void)shared_->ReportClosed();
  shared_->link->loop.Sync([] {});
}

FsResult<std::unique_ptr<FileSystem>> FileSystem::Connect(const ConnectOptions& from) {
  Result<client::ClientOptions> options = api_internal::MakeOptions(from);
  if (!options) return Failed(options);
  auto link = api_internal::Link::Make();
  Status started = link->Start(std::move(*options));
  if (!started) return std::unexpected(ToFsError(started.error()));
  const InodeId root = link->engine->root();
  std::shared_ptr<Shared> shared = Shared::Make(std::move(link), api_internal::MakeCred(from), root);
  return std::unique_ptr<FileSystem>(new FileSystem(std::move(shared)));
}

FsStatus FileSystem::Disconnect() { return shared_->Stop(); }

FsResult<std::unique_ptr<FileSystem>> FileSystem::Share(const ShareOptions& options) {
  Result<Attr> root = shared_->Run(shared_->Walk(options.root, true));
  if (!root) return Failed(root);
  if (!S_ISDIR(root->mode))
    return std::unexpected(ToFsError({ErrorCode::kNotDirectory, options.root + " is not a directory"}));
  client::Cred cred = shared_->cred;
  if (options.uid && *options.uid != cred.uid) cred.groups.clear();
  cred.uid = options.uid.value_or(cred.uid);
  cred.gid = options.gid.value_or(cred.gid);
  if (options.groups) cred.groups = *options.groups;
  std::unique_ptr<FileSystem> other(new FileSystem(Shared::Make(shared_->link, std::move(cred), root->inode)));
  other->SetFlushOnClose(shared_->flush_on_close);
  return other;
}

void FileSystem::SetFlushOnClose(bool flush) { shared_->flush_on_close = flush; }

FsResult<File> FileSystem::Open(std::string_view path, const OpenOptions& options) {
  Result<client::Opened> opened = shared_->Run(OpenPath(shared_.get(), std::string(path), options));
  if (!opened) return Failed(opened);
  File file;
  file.state_ = std::make_shared<FileState>(shared_, std::move(opened->handle));
  shared_->Opened(file.state_);
  return file;
}

FsResult<FileInfo> FileSystem::Stat(std::string_view path) {
  Result<Attr> attr = shared_->Run(shared_->Walk(std::string(path), true));
  if (!attr) return Failed(attr);
  return ToFileInfo(*attr);
}

FsResult<FileInfo> FileSystem::Lstat(std::string_view path) {
  Result<Attr> attr = shared_->Run(shared_->Walk(std::string(path), false));
  if (!attr) return Failed(attr);
  return ToFileInfo(*attr);
}

FsResult<bool> FileSystem::Exists(std::string_view path) {
  Result<Attr> attr = shared_->Run(shared_->Walk(std::string(path), true));
  if (attr) return true;
  if (attr.error().code == ErrorCode::kNotFound || attr.error().code == ErrorCode::kNotDirectory) return false;
  return Failed(attr);
}

FsResult<std::string> FileSystem::Readlink(std::string_view path) {
  return api_internal::ToFsResult(shared_->Run(ReadlinkPath(shared_.get(), std::string(path))));
}

namespace {
FsStatus ChangeAttr(Shared& shared, std::string_view path, AttrChange change) {
  Result<Attr> changed = shared.Run(ChangePath(&shared, std::string(path), std::move(change)));
  if (!changed) return Failed(changed);
  return {};
}
}  // namespace

FsStatus Shared::SetAttr(FileSystem& fs, std::string_view path, const AttrChange& change) {
  return ChangeAttr(*fs.shared_, path, change);
}

FsStatus FileSystem::Truncate(std::string_view path, uint64_t size) {
  AttrChange change;
  change.size = size;
  return ChangeAttr(*shared_, path, change);
}

FsStatus FileSystem::Chmod(std::string_view path, uint32_t mode) {
  AttrChange change;
  change.mode = mode;
  return ChangeAttr(*shared_, path, change);
}

FsStatus FileSystem::Chown(std::string_view path, std::optional<uint32_t> uid, std::optional<uint32_t> gid) {
  AttrChange change;
  change.uid = uid;
  change.gid = gid;
  return ChangeAttr(*shared_, path, change);
}

FsStatus FileSystem::Utimens(std::string_view path, std::optional<FileTime> accessed,
                             std::optional<FileTime> modified) {
  AttrChange change;
  if (accessed) change.atime_ns = accessed->time_since_epoch().count();
  if (modified) change.mtime_ns = modified->time_since_epoch().count();
  return ChangeAttr(*shared_, path, change);
}

FsResult<std::string> FileSystem::GetXattr(std::string_view path, std::string_view name) {
  return api_internal::ToFsResult(shared_->Run(GetXattrPath(shared_.get(), std::string(path), std::string(name))));
}

FsStatus FileSystem::SetXattr(std::string_view path, std::string_view name, std::string_view value) {
  return SetXattr(path, name, value, 0);
}

FsStatus FileSystem::SetXattr(std::string_view path, std::string_view name, std::string_view value, int flags) {
  return ToFsStatus(shared_->Run(SetXattrPath(shared_.get(), std::string(path), std::string(name), std::string(value),
                                              static_cast<uint32_t>(flags))));
}

FsResult<std::vector<std::string>> FileSystem::ListXattr(std::string_view path) {
  return api_internal::ToFsResult(shared_->Run(ListXattrPath(shared_.get(), std::string(path))));
}

FsStatus FileSystem::RemoveXattr(std::string_view path, std::string_view name) {
  return ToFsStatus(shared_->Run(SetXattrPath(shared_.get(), std::string(path), std::string(name), std::nullopt)));
}

FsResult<SpaceInfo> FileSystem::Statfs() { return ToSpaceInfo(shared_->Run(shared_->engine->StatFs(shared_->cred))); }

FsResult<SpaceInfo> FileSystem::Statfs(std::string_view path) {
  return ToSpaceInfo(shared_->Run(StatfsPath(shared_.get(), std::string(path))));
}

FsStatus FileSystem::SyncAll() {
  const FsStatus closed = shared_->WhyRefused() ? FsStatus() : shared_->ReportClosed();
  const FsStatus synced = ToFsStatus(shared_->Run(shared_->engine->SyncAll(shared_->cred)));
  return closed ? synced : closed;
}

std::string FileSystem::cluster_uuid() const { return shared_->link->cluster_uuid; }

}  // namespace shoal
