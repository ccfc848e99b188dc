// Removed: the last attributes of inodes that have been deleted, or may have been.
#pragma once

#include <sys/stat.h>

#include <algorithm>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// Keeps the attributes of deleted inodes until the kernel forgets them, so that stat(2) keeps working as on a local
// file system. The metaserver forgets an inode with its last name unless a client has it open. But the kernel can hold
// a working directory, pipe, socket or device without telling the mount of an open. Owner: MountFs; runs on the mount's
// event loop.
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

  // Call this after removing a name. Keeps `left`, the inode's resulting attributes, if that was its last name.
  void Lost(const client::Attr& left) {
    if (left.inode && left.nlink == 0) Keep(left);
  }
  // Keeps the attributes `last` in case another client deletes the inode, which it may do from now on. They are stored
  // as after a deletion at `now_ns`.
  void MayBeLost(client::Attr last, int64_t now_ns) {
    last.nlink = 0;
    last.ctime_ns = std::max(last.ctime_ns, now_ns);
    Keep(last);
  }
  // Applies `change` to the kept attributes of a deleted inode, and returns them. Only this mount sees the result.
  // Returns null if the inode is unknown here, or `change` sets the size.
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
  // Returns the kept attributes of a deleted inode, or null if there are none.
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
