// KnownFiles: records which mounts' kernels may know a file on which they have no lease.
#pragma once

#include <map>
#include <memory>
#include <unordered_set>

#include "common/base/event_loop.h"
#include "metaserver/sessions/lease_table.h"
#include "metaserver/txn/session_table.h"

namespace shoal::meta {

// A bind mount, an O_PATH descriptor or a system call in progress holds a file without opening it. A mount knows only
// that its kernel has not forgotten the inode. So this is the weakest kind of lease: it allows no caching, and nobody
// waits for its holder, but the file is not deleted while it lasts. A mount has it after any other lease has ended, or
// in place of one, until it reports the kernel's FORGET. An absent client has it on the files that it had open.
//
// A kernel keeps unused inodes for as long as it likes. So the holders of a removed file are told of the removal, again
// and again until they let go. Owner: Sessions; namespace thread. Kept in memory only; mounts report what they know
// when they reconnect.
class KnownFiles {
 public:
  KnownFiles(EventLoop& loop, const SessionTable& sessions) : loop_(loop), sessions_(sessions) {}

  void Add(SessionId session, InodeId file) { table_.Set(session, file, LeaseMode::kShared); }
  void Remove(SessionId session, InodeId file);
  bool Contains(InodeId file) { return table_.inodes() > 0 && !table_.Holders(file).empty(); }
  bool IsKnownTo(SessionId session, InodeId file) const { return table_.Held(session, file) != LeaseMode::kNone; }
  // These start and stop telling the file's holders that it has no name.
  void Orphaned(InodeId file);
  void Named(InodeId file);
  void DropInode(InodeId file);
  // Returns the removed files that the session has kept.
  std::unordered_set<InodeId> DropSession(SessionId session);
  void Stop();

 private:
  using FilesBySession = std::map<SessionId, std::unordered_set<InodeId>>;
  void StopTelling(SessionId session, InodeId file);
  void Tell(const FilesBySession& files);
  void RemindLater();

  EventLoop& loop_;
  const SessionTable& sessions_;
  LeaseTable table_;
  FilesBySession orphans_, untold_;  // the removed files that each session keeps, and those that it has not heard of
  std::unique_ptr<EventLoop::Timer> notice_, reminder_;
  bool stopped_ = false;
};

}  // namespace shoal::meta
