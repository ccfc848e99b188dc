// CloneTree and CopyTreeToMove: a new tree within one cluster.
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstdio>
#include <map>

#include "client/trees/attributes.h"
#include "client/trees/tree_path.h"
#include "client/trees/tree_work.h"
#include "common/base/limits.h"
#include "common/proto/copies.pb.h"

namespace shoal::api_internal {
namespace {

using client::Attr;
using client::TreePath;

// Copies a tree, several files at the same time. Lives in the coroutine that awaits Run.
class TreeCopy {
 public:
  // With `originals`, it is part of a move; without, it clones.
  TreeCopy(Shared& shared, std::shared_ptr<TreeWork> work, std::deque<Original>* originals)
      : shared_(shared),
        engine_(*shared.engine),
        clones_(!originals),
        work_(std::move(work)),
        originals_(originals),
        tasks_(shared.link->loop),
        ended_(shared.link->loop) {}
  Task<Status> Run(Attr from, InodeId to_parent, std::string to_name);

 private:
  // What is to be called what. A plain value.
  struct Target {
    InodeId directory;
    std::string name;
    TreePath path;                  // below the top, for errors
    uint32_t inherited_copies = 0;  // Attr::copies of the original's directory
    InodeId listed_in{};            // that directory; none for the top
  };
  // A directory whose attributes come when everything is in it.
  struct Filled {
    Attr from;
    InodeId copy;
    TreePath path;
  };

  bool Ends() const { return !fatal_ || work_->given_up || (originals_ && work_->failed > 0); }
  bool IsRefusal(const Error& error) const {
    return error.code == ErrorCode::kQuota || (clones_ && error.code == ErrorCode::kNotSupported);
  }
  void Failed(const TreePath& path, Error error);
  Task<Status> CheckOutside(InodeId from, InodeId directory);
  Task<void> CopyDirectory(Attr from, Target to);
  Task<void> CopyNames(const Attr& from, InodeId copy, TreePath path);
  Task<void> Copy(Attr from, Target to);
  Task<void> CopyOne(Attr from, Target to);
  Task<Result<InodeId>> CopyFile(const Attr& from, const Target& to);
  Task<Result<InodeId>> CopySpecial(const Attr& from, const Target& to);
  Task<Status> PutInPlace(Status made, std::string part, const Target& to);
  Task<Status> CopyBytes(client::Handle& from, client::Handle& to);
  Task<Status> KeepAttributes(const Attr& from, InodeId copy);
  Task<void> KeepOwnCopies(const Attr& from, const Target& to, InodeId copy);
  Task<void> MakeLinks();

  Shared& shared_;
  client::Engine& engine_;
  const bool clones_;
  const std::shared_ptr<TreeWork> work_;
  std::deque<Original>* const originals_;
  uint32_t default_copies_ = 0;
  TaskGroup tasks_;
  WaitList ended_;  // woken when a file is done
  Status fatal_;    // what ends all
  std::deque<Filled> directories_;
  std::map<InodeId, InodeId> copies_;              // of files with several names
  std::vector<std::pair<InodeId, Target>> links_;  // their other names
};

void TreeCopy::Failed(const TreePath& path, Error error) {
  const bool ends = EndsTreeWork(error) || IsRefusal(error);
  if (ends && fatal_) fatal_ = Fail(error);
  if (!ends) work_->AddFailure(path.Text(), std::move(error));
}

// A directory can't be copied into itself.
Task<Status> TreeCopy::CheckOutside(InodeId from, InodeId directory) {
  while (directory != from) {
    if (directory == kRootInode || directory == shared_.root) co_return Status{};
    CO_TRY_ASSIGN(const Attr up, co_await engine_.Lookup(shared_.cred, directory, ".."));
    if (up.inode == directory) co_return Status{};
    directory = up.inode;
  }
  co_return Fail(ErrorCode::kInvalidArgument, "a directory can't be copied into itself");
}

Task<Status> TreeCopy::Run(Attr from, InodeId to_parent, std::string to_name) {
  Target top{to_parent, to_name, TreePath()};
  if (originals_) {
    CO_TRY_ASSIGN(const client::FsStat space, co_await engine_.StatFs(shared_.cred));
    CO_TRY_ASSIGN(const Attr above, co_await engine_.GetAttr(shared_.cred, originals_->front().directory));
    default_copies_ = space.copies;
    top.inherited_copies = above.copies;
  }
  if (S_ISDIR(from.mode)) {
    CO_TRY(co_await CheckOutside(from.inode, to_parent));
    co_await CopyDirectory(std::move(from), std::move(top));
    for (size_t next = 0; next < directories_.size(); ++next) {  // it grows meanwhile
      co_await CopyNames(directories_[next].from, directories_[next].copy, directories_[next].path);
    }
  } else {
    co_await CopyOne(std::move(from), std::move(top));
  }
  co_await tasks_.Join();
  if (!Ends()) co_await MakeLinks();
  if (clones_ && !fatal_ && IsRefusal(fatal_.error()) && !directories_.empty()) {
    const Attr made{.inode = directories_.front().copy, .mode = S_IFDIR};
    (void)co_await RemoveTree(&shared_, to_parent, to_name, made, std::make_shared<TreeWork>());
  }
  // Those below come first: a mode may lock us out.
  while (!directories_.empty() && !Ends()) {
    Status kept = co_await KeepAttributes(directories_.back().from, directories_.back().copy);
    if (!kept) Failed(directories_.back().path, std::move(kept).error());
    directories_.pop_back();
  }
  if (fatal_ && work_->given_up) co_return Fail(ErrorCode::kCancelled, "the copy was given up");
  co_return fatal_;
}

Task<void> TreeCopy::CopyDirectory(Attr from, Target to) {
  Result<Attr> made = co_await engine_.Mkdir(shared_.cred, to.directory, to.name, client::kUnfinishedDirectoryMode);
  if (made) made = co_await MakeFillable(shared_, *made);
  if (!made) {
    Failed(to.path, std::move(made).error());
    co_return;
  }
  co_await KeepOwnCopies(from, to, made->inode);
  ++work_->files;
  directories_.push_back({std::move(from), made->inode, std::move(to.path)});
}

Task<void> TreeCopy::CopyNames(const Attr& from, InodeId copy, TreePath path) {
  for (uint64_t cookie = 0; !Ends();) {
    Result<client::DirPage> page =
        co_await engine_.ReadDir(shared_.cred, from.inode, cookie, kListEntries, kListBytes, true);
    if (!page) {
      Failed(path, std::move(page).error());
      co_return;
    }
    for (client::DirEntry& entry : page->entries) {
      if (Ends()) co_return;
      cookie = entry.cookie;
      Attr attr = entry.attr;
      Target to{copy, entry.name, path.Below(entry.name), from.copies, from.inode};
      if (!attr.inode) {
        Result<Attr> now = co_await AttrOfListed(shared_, from.inode, entry);
        if (!now && !IsGone(now.error())) Failed(to.path, now.error());
        if (!now) continue;
        attr = *now;
      }
      if (originals_) originals_->push_back({from.inode, entry.name, to.path, attr});
      co_await Copy(std::move(attr), std::move(to));
    }
    if (page->end || page->entries.empty()) co_return;
  }
}

// Ends for a file when it has begun, for a directory when it is made.
Task<void> TreeCopy::Copy(Attr from, Target to) {
  if (S_ISDIR(from.mode)) {
    co_await CopyDirectory(std::move(from), std::move(to));
    co_return;
  }
  if (from.nlink > 1 && !copies_.try_emplace(from.inode).second) {
    links_.emplace_back(from.inode, std::move(to));
    co_return;
  }
  while (tasks_.size() >= kFilesAtOnce) co_await ended_.Wait();
  tasks_.Spawn(CopyOne(std::move(from), std::move(to)));
}

Task<void> TreeCopy::CopyOne(Attr from, Target to) {
  Result<InodeId> copy = Fail(ErrorCode::kInternal);
  if (S_ISREG(from.mode)) {
    copy = co_await CopyFile(from, to);
  } else {
    copy = co_await CopySpecial(from, to);
  }
  if (copy) {
    ++work_->files;
    if (auto known = copies_.find(from.inode); known != copies_.end()) known->second = *copy;
  } else {
    Failed(to.path, std::move(copy).error());
  }
  ended_.WakeAll();
}

// Under another name until it is whole, so that what had the name before is there until then.
Task<Result<InodeId>> TreeCopy::CopyFile(const Attr& from, const Target& to) {
  Result<client::Opened> source = co_await engine_.Open(shared_.cred, from.inode, O_RDONLY);
  // Another file may have taken its name. A move must not go on with that one: it removes only what it has listed.
  for (InodeId gone = from.inode; clones_ && to.listed_in && !source && IsGone(source.error());) {
    const Result<Attr> now = co_await engine_.Lookup(shared_.cred, to.listed_in, to.name);
    if (!now || !S_ISREG(now->mode) || std::exchange(gone, now->inode) == now->inode) break;
    source = co_await engine_.Open(shared_.cred, gone, O_RDONLY);
  }
  if (!source) co_return Fail(std::move(source).error());
  const std::string part = UnfinishedName();
  Result<client::Opened> made = co_await engine_.Create(shared_.cred, to.directory, part, client::kUnfinishedFileMode,
                                                        O_WRONLY | O_CREAT | O_EXCL);
  if (!made) {
    (void)co_await engine_.Release(std::move(source->handle));
    co_return Fail(std::move(made).error());
  }
  const InodeId copy = made->attr.inode;
  co_await KeepOwnCopies(from, to, copy);
  Status done;
  if (clones_) {
    done = co_await CloneBytes(shared_, *source, *made->handle, *work_);
  } else {
    done = co_await CopyBytes(*source->handle, *made->handle);
  }
  Status closed = co_await engine_.Release(std::move(made->handle));
  if (done) done = std::move(closed);
  if (done) done = co_await KeepAttributes(source->attr, copy);  // after the writes, which drop capabilities
  (void)co_await engine_.Release(std::move(source->handle));
  CO_TRY(co_await PutInPlace(std::move(done), part, to));
  co_return copy;
}

// Gives what was made as `part` its name; removes it if anything has failed.
Task<Status> TreeCopy::PutInPlace(Status made, std::string part, const Target& to) {
  if (made) {
    Result<client::Engine::Renamed> renamed = co_await engine_.Rename(shared_.cred, to.directory, part, to.directory,
                                                                      to.name, clones_ ? RENAME_NOREPLACE : 0);
    if (!renamed) made = Fail(std::move(renamed).error());
  }
  if (!made) (void)co_await engine_.Unlink(shared_.cred, to.directory, part);
  co_return made;
}

Task<Status> TreeCopy::CopyBytes(client::Handle& from, client::Handle& to) {
  for (uint64_t at = 0;;) {
    if (work_->given_up) co_return Fail(ErrorCode::kCancelled, "the copy was given up");
    CO_TRY_ASSIGN(const CopiedStep step, co_await CopyStep(engine_, from, at, to, at, UINT64_MAX - at, at == 0));
    at += step.bytes;
    work_->bytes += step.bytes;
    if (step.all) co_return Status{};
  }
}

Task<Result<InodeId>> TreeCopy::CopySpecial(const Attr& from, const Target& to) {
  const std::string part = UnfinishedName();  // as a file
  CO_TRY_ASSIGN(const Attr made, co_await MakeSpecialLike(engine_, shared_.cred, from, to.directory, part));
  Status done = co_await KeepAttributes(from, made.inode);
  CO_TRY(co_await PutInPlace(std::move(done), part, to));
  co_return made.inode;
}

Task<Status> TreeCopy::KeepAttributes(const Attr& from, InodeId copy) {
  client::Attributes original{.attr = from};
  CO_TRY_ASSIGN(original.xattrs, co_await AllXattrs(shared_, from));
  CO_TRY_ASSIGN(const client::Attributes now, co_await AttributesOfCopy(shared_, copy));
  if (clones_) co_return co_await CopyAttributes(shared_, original, now, client::Keep::kPermitted);
  if (shared_.cred.uid != 0 && from.uid != shared_.cred.uid) {
    original.attr.uid = shared_.cred.uid;
    original.attr.mode &= ~static_cast<uint32_t>(S_ISUID | S_ISGID);
  }
  const Status kept = co_await CopyAttributes(shared_, original, now, client::Keep::kAll);
  if (kept || kept.error().code != ErrorCode::kNotPermitted) co_return kept;
  co_return Fail(ErrorCode::kNotPermitted, "its copy can't get the same group and attributes: move it as root");
}

// As in a rename. Better a file with the directory's number of copies than none.
Task<void> TreeCopy::KeepOwnCopies(const Attr& from, const Target& to, InodeId copy) {
  if (clones_ || from.copies == 0 || from.copies == (to.inherited_copies ? to.inherited_copies : default_copies_))
    co_return;
  pb::SetCopiesRequest request;
  request.set_inode(copy.value);
  request.set_copies(from.copies);
  (void)co_await engine_.SetCopies(shared_.cred, request);
}

Task<void> TreeCopy::MakeLinks() {
  for (const auto& [source, name] : links_) {
    const InodeId copy = copies_[source];
    if (!copy) continue;  // that has failed, and was told
    Result<Attr> linked = co_await engine_.Link(shared_.cred, copy, name.directory, name.name);
    if (linked) {
      ++work_->files;
    } else {
      Failed(name.path, std::move(linked).error());
    }
    if (Ends()) co_return;
  }
}

}  // namespace

Task<Status> CopyTreeToMove(Shared* shared, Attr from, InodeId to_parent, std::string to_name,
                            std::shared_ptr<TreeWork> work, std::deque<Original>* originals) {
  TreeCopy copy(*shared, std::move(work), originals);
  co_return co_await copy.Run(std::move(from), to_parent, std::move(to_name));
}

Task<Status> CloneTree(Shared* shared, Attr from, InodeId to_parent, std::string to_name,
                       std::shared_ptr<TreeWork> work) {
  TreeCopy copy(*shared, std::move(work), nullptr);
  co_return co_await copy.Run(std::move(from), to_parent, std::move(to_name));
}

}  // namespace shoal::api_internal
