// The attributes of inodes that have lost their last name, or may have.
#pragma once

#include <sys/stat.h>

#include <algorithm>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// The metaserver forgets an inode with its last name unless a session has it open, and the kernel never says so of
// working directories, pipes, sockets and devices: it may still hold one, and a local file system would go on telling
// its attributes. So they are kept here until the kernel forgets the inode. Owner: MountFs.
// On the mount's loop. No errors.
class Removed {
 public:
  explicit Removed(Ledger& ledger) : ledger_(ledger) {}
  void Inherit() {
    for (Record& record : ledger_.Inherit(RecordKind::kRemoved)) {
      const Saved& saved = record.body<Saved>();
      const client::Attr attr{.inode = InodeId(saved.inode),
                              .mode = saved.mode,
                              .uid = saved.uid,
                              .gid = saved.gid,
                              .rdev = saved.rdev,
                              .size = saved.size,
                              .atime_ns = saved.atime_ns,
                              .mtime_ns = saved.mtime_ns,
                              .ctime_ns = saved.ctime_ns,
                              .btime_ns = saved.btime_ns};
      left_[attr.inode] = {attr, std::move(record)};
    }
  }

  // After a name was taken away; `left` is what remains of its inode.
  void Lost(const client::Attr& left) {
    if (left.inode && left.nlink == 0) Keep(left);
  }
  // Others may take it away from now on: `last` is how it was, but for the time of that.
  void MayBeLost(client::Attr last, int64_t now_ns) {
    last.nlink = 0;
    last.ctime_ns = std::max(last.ctime_ns, now_ns);
    Keep(last);
  }
  // What is gone is changed by who still has it open: nobody else will see it. Null: not known.
  const client::Attr* Change(InodeId inode, const client::AttrChange& change, int64_t now_ns) {
    auto at = left_.find(inode);
    if (at == left_.end() || change.size) return nullptr;
    client::Attr& attr = at->second.attr;
    if (change.mode) attr.mode = (attr.mode & S_IFMT) | *change.mode;
    attr.uid = change.uid.value_or(attr.uid);
    attr.gid = change.gid.value_or(attr.gid);
    attr.atime_ns = change.atime_now ? now_ns : change.atime_ns.value_or(attr.atime_ns);
    attr.mtime_ns = change.mtime_now ? now_ns : change.mtime_ns.value_or(attr.mtime_ns);
    attr.ctime_ns = now_ns;
    Keep(attr);
    return &attr;
  }
  void Forgotten(InodeId inode) { left_.erase(inode); }
  // Of an inode that is gone. Null: not known.
  const client::Attr* Find(InodeId inode) const {
    auto at = left_.find(inode);
    return at == left_.end() ? nullptr : &at->second.attr;
  }

 private:
  struct Saved {
    uint64_t inode, rdev, size;
    int64_t atime_ns, mtime_ns, ctime_ns, btime_ns;
    uint32_t mode, uid, gid, unused;
  };
  struct Left {
    client::Attr attr;
    Record record;
  };
  void Keep(const client::Attr& attr) {
    const Saved saved{
        attr.inode.value, attr.rdev, attr.size, attr.atime_ns, attr.mtime_ns, attr.ctime_ns, attr.btime_ns, attr.mode,
        attr.uid,         attr.gid,  0};
    left_[attr.inode] = {attr, ledger_.Put(RecordKind::kRemoved, saved)};
  }

  Ledger& ledger_;
  std::unordered_map<InodeId, Left> left_;
};

}  // namespace shoal::fuse
