#include "client/api/revert_inodes.h"

#include <algorithm>

#include "common/cluster/file_flags.h"
#include "common/proto/copies.pb.h"

namespace shoal::api_internal {

using client::Attr;

Task<Status> InodeReverter::CheckUnchanged(const Attr& then, const Attr& now) {
  if (LiveInode(shared_, then.inode) == now.inode) {
    if (now.change == then.change && now.size == then.size && now.mtime_ns == then.mtime_ns) co_return Status{};
    // Our own links and renames raise the counter, too.
    CO_TRY_ASSIGN(const InodeDiff differs, co_await CompareInodes(shared_, then, now));
    if (!differs) co_return Status{};
  }
  co_return Fail(ErrorCode::kBusy, "it was changed meanwhile, and stays: stop its writers and try again");
}

// Better a file with the directory's number of copies than none.
Task<void> InodeReverter::SetCopies(const Attr& then, const Attr& made) {
  if (then.copies == made.copies || then.copies == 0) co_return;
  pb::SetCopiesRequest request;
  request.set_inode(made.inode.value);
  request.set_copies(then.copies);
  (void)co_await engine_.SetCopies(shared_.cred, request);
}

Task<Result<InodeId>> InodeReverter::MakeDirectory(const Attr& then, InodeId parent, const std::string& name) {
  CO_TRY_ASSIGN(const Attr made, co_await engine_.Mkdir(shared_.cred, parent, name, client::kUnfinishedDirectoryMode));
  co_await SetCopies(then, made);
  co_return made.inode;
}

Task<Result<InodeId>> InodeReverter::MakeFile(const client::Cred& maker, const Attr& then, InodeId parent,
                                              const std::string& name) {
  Attr made;
  Status done;
  if (S_ISREG(then.mode)) {
    CO_TRY_ASSIGN(client::Opened opened, co_await engine_.Create(maker, parent, name, client::kUnfinishedFileMode,
                                                                 O_WRONLY | O_CREAT | O_EXCL));
    made = opened.attr;
    co_await SetCopies(then, made);
    done = co_await CloneAndClose(then, std::move(opened));
  } else {
    CO_TRY_ASSIGN(made, co_await MakeSpecialLike(engine_, maker, then, parent, name));
  }
  if (done) done = co_await SetAttributes(then, made.inode);
  if (done) co_return made.inode;
  (void)co_await engine_.Unlink(shared_.cred, parent, name);
  co_return Fail(std::move(done).error());
}

Task<Status> InodeReverter::CloneAndClose(const Attr& then, client::Opened target) {
  Status done;
  Result<client::Opened> source = co_await engine_.Open(shared_.cred, then.inode, O_RDONLY);
  if (!source) done = Fail(source.error());
  if (done) done = co_await CloneBytes(shared_, *source, *target.handle, work_);
  if (source) (void)co_await engine_.Release(std::move(source->handle));
  Status closed = co_await engine_.Release(std::move(target.handle));
  if (!done) co_return done;
  co_return closed;
}

Task<Status> InodeReverter::SetMode(InodeId live, uint32_t mode) {
  client::AttrChange change;
  change.mode = mode & 07777;
  CO_TRY(co_await engine_.SetAttr(shared_.cred, live, change));
  co_return Status{};
}

Task<Status> InodeReverter::SetAttributes(const Attr& then, InodeId live, bool with_times) {
  CO_TRY_ASSIGN(Attr now, co_await engine_.GetAttr(shared_.cred, live));
  client::AttrChange change;
  if (now.uid != then.uid) change.uid = then.uid;
  if (now.gid != then.gid) change.gid = then.gid;
  if (!then.no_xattrs || !now.no_xattrs) {
    // The owner first, since chown drops security.capability.
    if (!S_ISLNK(now.mode)) change.mode = (now.mode & 01777) | S_IRUSR | S_IWUSR;
    CO_TRY_ASSIGN(now, co_await engine_.SetAttr(shared_.cred, live, change));
    CO_TRY(co_await SetXattrs(then, now));
    change = {};
  }
  if (!S_ISLNK(then.mode)) change.mode = then.mode & 07777;
  if (with_times) {
    change.atime_ns = then.atime_ns;
    change.mtime_ns = then.mtime_ns;
  }
  CO_TRY(co_await engine_.SetAttr(shared_.cred, live, change));
  co_return Status{};
}

Task<Status> InodeReverter::SetXattrs(const Attr& then, const Attr& now) {
  CO_TRY_ASSIGN(const client::Xattrs wanted, co_await AllXattrs(shared_, then));
  CO_TRY_ASSIGN(const client::Xattrs present, co_await AllXattrs(shared_, now));
  for (const auto& one : present) {
    if (std::ranges::binary_search(wanted, one.first, {}, &client::Xattrs::value_type::first)) continue;
    CO_TRY(co_await engine_.RemoveXattr(shared_.cred, now.inode, one.first));
  }
  // Backwards, so that user.* comes before an ACL, which may take the right to write away.
  for (auto one = wanted.rbegin(); one != wanted.rend(); ++one) {
    if (one->first == kFlagsXattr) {
      flags_.emplace_back(now.inode, one->second);
    } else if (!std::ranges::binary_search(present, *one)) {
      CO_TRY(co_await engine_.SetXattr(shared_.cred, now.inode, one->first, one->second, 0));
    }
  }
  co_return Status{};
}

Task<Status> InodeReverter::SetFlags() {
  const Work to_the_end;
  co_return co_await InParallel(shared_, to_the_end, flags_.size(), [&](size_t i) {
    return engine_.SetXattr(shared_.cred, flags_[i].first, kFlagsXattr, flags_[i].second, 0);
  });
}

}  // namespace shoal::api_internal
