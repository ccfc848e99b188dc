#include "client/trees/remote_tree.h"

#include <fcntl.h>

#include <algorithm>

#include "client/trees/attributes.h"
#include "client/trees/copy_call.h"
#include "common/base/limits.h"
#include "common/proto/meta.pb.h"

namespace shoal::trees {
namespace {

using api_internal::Shared;

constexpr uint64_t kLockOwner = 1;  // one lock owner id is enough, since a process takes each lock only once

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
  RemoteFile(std::shared_ptr<Shared> shared, client::Opened opened)
      : shared_(std::move(shared)), engine_(*shared_->engine), opened_(std::move(opened)) {}
  ~RemoteFile() override { (void)CloseNow(); }

  template <typename T>
  T RunReading(Task<T> task) {
    return shared_->Run(shared_->Reading(*handle_, std::move(task)));
  }

  Result<Buffer> Read(uint64_t offset, size_t length) override {
    TRY_ASSIGN(const Payload got, RunReading(engine_.Read(*handle_, offset, length)));
    return Flatten(got);
  }

  // Has the chunkservers copy the range among themselves. Returns nullopt unless `to` belongs to the same client.
  Result<std::optional<uint64_t>> CopyTo(OpenFile& to, uint64_t offset, uint64_t length) override {
    auto* other = dynamic_cast<RemoteFile*>(&to);
    if (!other || other->shared_ != shared_) return std::nullopt;
    return RunReading(engine_.CopyRange(*handle_, offset, *other->handle_, offset, length));
  }

  Result<uint64_t> CloneTo(OpenFile& to) override {
    auto* other = dynamic_cast<RemoteFile*>(&to);
    if (!other || other->shared_ != shared_) return Fail(ErrorCode::kCrossDevice);
    api_internal::Work work;
    TRY(RunReading(CloneBytes(*shared_, opened_, *other->handle_, work)));
    return work.bytes.load();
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
    // Call `link->Run`, because `shared_->Run` refuses all calls once the application has disconnected the file system.
    return shared_->link->Run(engine_.Release(std::move(handle_)), shared_);
  }

  const std::shared_ptr<Shared> shared_;
  client::Engine& engine_;
  client::Opened opened_;
  client::HandlePtr& handle_ = opened_.handle;
  bool locked_ = false;
};

std::vector<FileTree::Left> LeftBelow(const TreePath& top, const api_internal::TreeWork& work) {
  std::vector<FileTree::Left> left;
  left.reserve(work.failures.size());
  for (const auto& [path, error] : work.failures)
    left.push_back({(path.empty() ? top : top.Below(path)).Text(), error});
  return left;
}

class RemoteTree : public FileTree {
 public:
  RemoteTree(std::shared_ptr<Shared> shared, std::string prefix, bool bare_errors)
      : prefix_(std::move(prefix)), bare_errors_(bare_errors), shared_(std::move(shared)) {}

  const client::Cred& Caller() const override { return cred_; }
  std::string Id() const override { return shared_->link->cluster_uuid; }
  std::string Prefix() const override { return prefix_; }
  bool HasBareErrors() const override { return bare_errors_; }

  // Returns a token that changes whenever a power cut may have lost unsynced writes; empty if unknown. With `sure`,
  // first syncs the whole cluster, so that the metaserver learns of any loss on the chunkservers.
  std::string Epoch(bool sure) override {
    if (sure && !Run(engine_.SyncAll(cred_))) return {};
    const Result<pb::ClusterStatusResponse> status = Run(engine_.ClusterStatus());
    return status && status->doubt_txn() ? std::to_string(status->doubt_txn()) : "";
  }

  int64_t Now() override {
    int64_t now = 0;
    shared_->link->loop.Sync([&] { now = engine_.Clock(); });
    return now;
  }

  // ---- lookups and reads ----

  Result<Node> Find(const std::string& path, bool follow) override {
    return ToNode(TreePath(path), Run(shared_->Walk(path, follow)));
  }

  Result<Node> Child(const Node& directory, const std::string& name) override {
    return ToNode(directory.path.Below(name), Run(engine_.Lookup(cred_, directory.attr.inode, name)));
  }

  Result<std::vector<Node>> List(const Node& directory) override {
    std::vector<Node> nodes;
    for (api_internal::ListPage page; !page.end;) {
      TRY_ASSIGN(page, Run(ReadListPage(*shared_, directory.attr.inode, page.cookie)));
      for (const client::DirEntry& entry : page.entries)
        nodes.push_back(Node{directory.path.Below(entry.name), entry.attr, 0, directory.attr.inode});
    }
    std::ranges::sort(nodes, {}, [](const Node& node) -> const std::string& { return node.path.last(); });
    return nodes;
  }

  Result<std::string> Readlink(const Node& link) override { return Run(engine_.Readlink(cred_, link.attr.inode)); }

  Result<std::unique_ptr<OpenFile>> Open(Node& node) override {
    if (node.IsDirectory()) return Fail(ErrorCode::kIsDirectory);
    if (!node.IsFile())
      return Fail(ErrorCode::kNoDevice);  // a pipe can't be opened here: its other end would be on another machine
    Result<client::Opened> found = Run(engine_.Open(cred_, node.attr.inode, O_RDONLY));
    for (InodeId gone = node.attr.inode; !found && api_internal::IsGone(found.error());) {
      // The file is gone, but another file may have replaced it. Look the name up again and open that one.
      const Result<Node> now =
          node.listed_in ? Child({{}, {.inode = node.listed_in}}, node.Name()) : Find(node.path.Text(), false);
      if (!now || !now->IsFile() || std::exchange(gone, now->attr.inode) == now->attr.inode) break;
      found = Run(engine_.Open(cred_, gone, O_RDONLY));
    }
    TRY_ASSIGN(client::Opened opened, std::move(found));
    node.attr = opened.attr;
    return std::make_unique<RemoteFile>(shared_, std::move(opened));
  }

  std::optional<Counted> CountedBelow(const Node& directory) override {
    const InodeId inode = directory.attr.inode;
    bool live = false;
    shared_->link->loop.Sync([&] { live = api_internal::IsLive(*shared_, inode); });
    if (!live || !client::MayAccess(directory.attr, cred_, R_OK | X_OK)) return std::nullopt;
    Result<pb::GetAreasResponse> found;
    // A query for the exact usage makes all clients flush their buffered writes. So first send an inexact query, to
    // check that the directory has a quota and that the initial count of its usage has finished.
    for (const bool exact : {false, true}) {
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

  // ---- modifications ----

  Result<Created> Create(const Node& directory, const std::string& name) override {
    TRY_ASSIGN(client::Opened opened,
               Run(engine_.Create(cred_, directory.attr.inode, name, client::kUnfinishedFileMode, O_RDWR | O_CREAT)));
    const bool made = opened.created;
    return Created{Node{directory.path.Below(name), opened.attr, 0},
                   std::make_unique<RemoteFile>(shared_, std::move(opened)), made};
  }

  Result<Node> Mkdir(const Node& directory, const std::string& name, uint32_t mode, uint32_t umask) override {
    return ToNode(directory.path.Below(name), Run(engine_.Mkdir(cred_, directory.attr.inode, name, mode, umask)));
  }

  Result<Node> Symlink(const Node& directory, const std::string& name, const std::string& target) override {
    return ToNode(directory.path.Below(name), Run(engine_.Symlink(cred_, directory.attr.inode, name, target)));
  }

  Result<Node> Mknod(const Node& directory, const std::string& name, const client::Attr& like) override {
    const uint32_t mode = (like.mode & S_IFMT) | client::kUnfinishedFileMode;
    return ToNode(directory.path.Below(name), Run(engine_.Mknod(cred_, directory.attr.inode, name, mode, like.rdev)));
  }

  Status Link(const Node& existing, const Node& directory, const std::string& name) override {
    return ToStatus(Run(engine_.Link(cred_, existing.attr.inode, directory.attr.inode, name)));
  }

  Status Rename(const Node& directory, const std::string& name, const Node& new_directory, const std::string& new_name,
                bool replace) override {
    return shared_->RenameAt(directory.attr.inode, name, new_directory.attr.inode, new_name, replace);
  }

  Status Remove(const Node& directory, const std::string& name, bool is_directory) override {
    return shared_->RemoveAt(directory.attr.inode, name,
                             is_directory ? Shared::Victim::kDirectory : Shared::Victim::kFile);
  }

  Result<std::vector<Left>> RemoveAll(const Node& directory, const std::string& name, const Node& node,
                                      uint64_t* removed) override {
    const auto work = std::make_shared<api_internal::TreeWork>();
    Status done = Run(api_internal::RemoveTree(shared_.get(), directory.attr.inode, name, node.attr, work));
    *removed += work->files;
    if (!done) return Fail(std::move(done).error());
    return LeftBelow(node.path, *work);
  }

  Result<std::vector<Left>> MoveAcross(const Node& directory, const std::string& name, const Node& new_directory,
                                       const std::string& new_name, bool replace) override {
    const auto move = MakeMove(shared_, {directory, name}, {new_directory, new_name}, replace);
    TRY(move->Call());
    return LeftBelow(directory.path.Below(name), move->work());
  }

  Status SetAttr(const Node& node, const client::AttrChange& change) override {
    return ToStatus(Run(engine_.SetAttr(cred_, node.attr.inode, change)));
  }

  Result<Xattrs> ReadXattrs(const Node& node) override {
    if (node.attr.no_xattrs) return Xattrs();
    return Run(api_internal::AllXattrs(*shared_, node.attr));
  }

  Status SetXattr(const Node& node, const std::string& name, const std::string& value) override {
    return Run(engine_.SetXattr(cred_, node.attr.inode, name, value, 0));
  }

  Status RemoveXattr(const Node& node, const std::string& name) override {
    return Run(engine_.RemoveXattr(cred_, node.attr.inode, name));
  }

 private:
  // Runs a coroutine on the client's event loop, and blocks until it has finished.
  template <typename T>
  T Run(Task<T> task) {
    return shared_->Run(std::move(task));
  }

  const std::string prefix_;
  const bool bare_errors_;
  const std::shared_ptr<Shared> shared_;
  client::Engine& engine_ = *shared_->engine;
  const client::Cred& cred_ = shared_->cred;
};

}  // namespace

std::unique_ptr<FileTree> MakeRemoteTree(std::shared_ptr<Shared> shared, std::string prefix, bool bare_errors) {
  return std::make_unique<RemoteTree>(std::move(shared), std::move(prefix), bare_errors);
}

}  // namespace shoal::trees
