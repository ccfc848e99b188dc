#include "client/trees/remote_tree.h"

#include <fcntl.h>

#include <algorithm>
#include <cstdio>

#include "client/trees/attributes.h"
#include "client/trees/tree_work.h"
#include "common/base/limits.h"
#include "common/proto/meta.pb.h"

namespace shoal::trees {
namespace {

using api_internal::Shared;

constexpr uint64_t kLockOwner = 1;  // a process takes each lock once

Result<Node> ToNode(TreePath path, Result<client::Attr> attr) {
  if (!attr) return Fail(std::move(attr).error());
  return Node{std::move(path), std::move(*attr), 0};
}

template <typename T>
Status ToStatus(Result<T> result) {
  if (!result) return Fail(std::move(result).error());
  return {};
}

class RemoteFile : public OpenFile {
 public:
  RemoteFile(std::shared_ptr<Shared> shared, client::HandlePtr handle)
      : shared_(std::move(shared)), engine_(*shared_->engine), handle_(std::move(handle)) {}
  ~RemoteFile() override { (void)CloseNow(); }

  Result<Buffer> Read(uint64_t offset, size_t length) override {
    Result<Payload> got = shared_->Run(engine_.Read(*handle_, offset, length));
    if (!got) return Fail(std::move(got).error());
    return Flatten(*got);
  }

  // From server to server.
  Result<std::optional<uint64_t>> CopyTo(OpenFile& to, uint64_t offset, uint64_t length) override {
    auto* other = dynamic_cast<RemoteFile*>(&to);
    if (!other || other->shared_ != shared_) return std::nullopt;
    Result<uint64_t> copied = shared_->Run(engine_.CopyRange(*handle_, offset, *other->handle_, offset, length));
    if (!copied) return Fail(std::move(copied).error());
    return *copied;
  }

  Status Write(uint64_t offset, Buffer data) override {
    return ToStatus(shared_->Run(engine_.Write(*handle_, offset, std::move(data))));
  }

  Status Truncate(uint64_t size) override {
    client::AttrChange change;
    change.size = size;
    return ToStatus(shared_->Run(engine_.SetAttr(shared_->cred, handle_->inode(), change, handle_.get())));
  }

  Result<uint64_t> FindData(uint64_t offset, uint64_t size) override {
    Result<uint64_t> found = shared_->Run(engine_.SeekData(*handle_, offset));
    if (!found && found.error().code == ErrorCode::kNoDevice) return size;
    return found;
  }

  Result<client::Attr> Stat() override { return shared_->Run(engine_.GetAttr(shared_->cred, handle_->inode())); }

  Status Flush() override { return shared_->Run(engine_.Flush(*handle_)); }

  Result<bool> Lock(bool wait) override {
    client::LockRange all;
    all.exclusive = true;
    Status locked =
        shared_->Run(engine_.SetLock(shared_->cred, *handle_, kLockOwner, true, all, wait ? kLockOwner : 0));
    if (!locked && locked.error().code == ErrorCode::kWouldBlock) return false;
    if (!locked) return Fail(std::move(locked).error());
    locked_ = true;
    return true;
  }

  Status Close() override { return CloseNow(); }

 private:
  Status CloseNow() {
    if (!handle_) return {};
    if (locked_) {
      const client::LockRange all;
      (void)shared_->Run(engine_.Unlock(shared_->cred, handle_->inode(), kLockOwner, true, all));
    }
    return shared_->Run(engine_.Release(std::move(handle_)));
  }

  const std::shared_ptr<Shared> shared_;
  client::Engine& engine_;
  client::HandlePtr handle_;
  bool locked_ = false;
};

std::vector<FileTree::Left> LeftBelow(const TreePath& top, const api_internal::TreeWork& work) {
  std::vector<FileTree::Left> left;
  left.reserve(work.failures.size());
  for (const auto& [path, error] : work.failures)
    left.push_back({(path.empty() ? top : top.Below(path)).Text(), error});
  return left;
}

}  // namespace

// Replicas that may lack something are recovered for a sync of all, and then that is noted.
std::string RemoteTree::Epoch(bool sure) {
  if (sure && !Run(shared_->engine->SyncAll(shared_->cred))) return {};
  const Result<pb::ClusterStatusResponse> status = Run(shared_->engine->ClusterStatus());
  return status && status->doubt_txn() ? std::to_string(status->doubt_txn()) : "";
}

int64_t RemoteTree::Now() {
  int64_t now = 0;
  shared_->link->loop.Sync([&] { now = shared_->engine->Clock(); });
  return now;
}

// ---- looking ----

Result<Node> RemoteTree::Find(const std::string& path, bool follow) {
  return ToNode(TreePath(path), Run(shared_->Walk(path, follow)));
}

Result<Node> RemoteTree::Child(const Node& directory, const std::string& name) {
  return ToNode(directory.path.Below(name), Run(shared_->engine->Lookup(shared_->cred, directory.attr.inode, name)));
}

Result<std::vector<Node>> RemoteTree::List(const Node& directory) {
  std::vector<Node> nodes;
  for (api_internal::ListPage page; !page.end;) {
    TRY_ASSIGN(page, Run(ReadListPage(*shared_, directory.attr.inode, page.cookie)));
    for (const client::DirEntry& entry : page.entries)
      nodes.push_back(Node{directory.path.Below(entry.name), entry.attr, 0});
  }
  std::ranges::sort(nodes, {}, [](const Node& node) -> const std::string& { return node.path.last(); });
  return nodes;
}

Result<std::string> RemoteTree::Readlink(const Node& link) {
  return Run(shared_->engine->Readlink(shared_->cred, link.attr.inode));
}

Result<std::unique_ptr<OpenFile>> RemoteTree::Open(Node& node) {
  if (node.IsDirectory()) return Fail(ErrorCode::kIsDirectory);
  if (!node.IsFile()) return Fail(ErrorCode::kNoDevice);  // whoever is at the other end of a pipe is on another machine
  Result<client::Opened> opened = Run(shared_->engine->Open(shared_->cred, node.attr.inode, O_RDONLY));
  if (!opened) return Fail(std::move(opened).error());
  node.attr = opened->attr;
  return std::make_unique<RemoteFile>(shared_, std::move(opened->handle));
}

std::optional<FileTree::Counted> RemoteTree::CountedBelow(const Node& directory) {
  const InodeId inode = directory.attr.inode;
  bool live = false;
  shared_->link->loop.Sync([&] { live = api_internal::IsLive(*shared_, inode); });
  if (!live || !client::MayAccess(directory.attr, shared_->cred, R_OK | X_OK)) return std::nullopt;
  Result<pb::GetAreasResponse> found;
  for (const bool exact : {false, true}) {  // the second makes clients write out: only where it is of use
    found = Run(AreasOver(*shared_, inode, exact));
    if (!found || found->areas().empty() || found->areas(0).inode() != inode.value) return std::nullopt;
    const pb::AreaRecord& record = found->areas(0).record();
    if (!record.has_quota() || record.quota().counting()) return std::nullopt;
  }
  const pb::Usage& usage = found->areas(0).record().quota().usage();
  Counted counted;
  counted.bytes = static_cast<uint64_t>(usage.bytes()) + static_cast<uint64_t>(usage.other_bytes());
  counted.allocated_bytes = usage.allocated_bytes();
  for (int i = 1; i < found->areas_size(); ++i) counted.above.emplace_back(found->areas(i).inode());
  return counted;
}

// ---- changing ----

Result<FileTree::Created> RemoteTree::Create(const Node& directory, const std::string& name) {
  Result<client::Opened> opened = Run(shared_->engine->Create(shared_->cred, directory.attr.inode, name,
                                                              client::kUnfinishedFileMode, O_RDWR | O_CREAT));
  if (!opened) return Fail(std::move(opened).error());
  return Created{Node{directory.path.Below(name), opened->attr, 0},
                 std::make_unique<RemoteFile>(shared_, std::move(opened->handle)), opened->created};
}

Result<Node> RemoteTree::Mkdir(const Node& directory, const std::string& name, uint32_t mode, uint32_t umask) {
  return ToNode(directory.path.Below(name),
                Run(shared_->engine->Mkdir(shared_->cred, directory.attr.inode, name, mode, umask)));
}

Result<Node> RemoteTree::Symlink(const Node& directory, const std::string& name, const std::string& target) {
  return ToNode(directory.path.Below(name),
                Run(shared_->engine->Symlink(shared_->cred, directory.attr.inode, name, target)));
}

Result<Node> RemoteTree::Mknod(const Node& directory, const std::string& name, const client::Attr& like) {
  const uint32_t mode = (like.mode & S_IFMT) | client::kUnfinishedFileMode;
  return ToNode(directory.path.Below(name),
                Run(shared_->engine->Mknod(shared_->cred, directory.attr.inode, name, mode, like.rdev)));
}

Status RemoteTree::Link(const Node& existing, const Node& directory, const std::string& name) {
  return ToStatus(Run(shared_->engine->Link(shared_->cred, existing.attr.inode, directory.attr.inode, name)));
}

Status RemoteTree::Rename(const Node& directory, const std::string& name, const Node& new_directory,
                          const std::string& new_name, bool replace) {
  return ToStatus(Run(shared_->engine->Rename(shared_->cred, directory.attr.inode, name, new_directory.attr.inode,
                                              new_name, replace ? 0 : RENAME_NOREPLACE)));
}

Status RemoteTree::Remove(const Node& directory, const std::string& name, bool is_directory) {
  client::Engine& engine = *shared_->engine;
  return ToStatus(is_directory ? Run(engine.Rmdir(shared_->cred, directory.attr.inode, name))
                               : Run(engine.Unlink(shared_->cred, directory.attr.inode, name)));
}

Result<std::vector<FileTree::Left>> RemoteTree::RemoveAll(const Node& directory, const std::string& name,
                                                          const Node& node, uint64_t* removed) {
  const auto work = std::make_shared<api_internal::TreeWork>();
  Status done = Run(api_internal::RemoveTree(shared_.get(), directory.attr.inode, name, node.attr, work));
  *removed += work->files;
  if (!done) return Fail(std::move(done).error());
  return LeftBelow(node.path, *work);
}

Result<std::vector<FileTree::Left>> RemoteTree::MoveAcross(const Node& directory, const std::string& name,
                                                           const Node& new_directory, const std::string& new_name,
                                                           bool replace) {
  const auto work = std::make_shared<api_internal::TreeWork>();
  TRY(shared_->Run(api_internal::MoveAcross(shared_.get(), {directory.attr.inode, name},
                                            {new_directory.attr.inode, new_name}, replace, work),
                   work));
  return LeftBelow(directory.path.Below(name), *work);
}

Status RemoteTree::SetAttr(const Node& node, const client::AttrChange& change) {
  return ToStatus(Run(shared_->engine->SetAttr(shared_->cred, node.attr.inode, change)));
}

Result<FileTree::Xattrs> RemoteTree::ReadXattrs(const Node& node) {
  if (node.attr.no_xattrs) return Xattrs();
  return Run(api_internal::AllXattrs(*shared_, node.attr));
}

Status RemoteTree::SetXattr(const Node& node, const std::string& name, const std::string& value) {
  return Run(shared_->engine->SetXattr(shared_->cred, node.attr.inode, name, value, 0));
}

Status RemoteTree::RemoveXattr(const Node& node, const std::string& name) {
  return Run(shared_->engine->RemoveXattr(shared_->cred, node.attr.inode, name));
}

}  // namespace shoal::trees
