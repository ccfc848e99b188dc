// ReleaseSender: tells the metaserver which files the client has closed, or no longer needs.
#pragma once

#include <memory>
#include <vector>

#include "client/session/meta_link.h"

namespace shoal::client {

// Sends closes to the metaserver in batches (RELEASE). A close is never resent, since a duplicate could cancel a newer
// open. So if the answer to a close or an open is lost, the metaserver's open count may stay too high. A later
// KEEP_ALIVE corrects that, once the client has closed the file completely.
//
// Owner: Session; runs on its event loop. Returns no errors.
class ReleaseSender {
 public:
  ReleaseSender(EventLoop& loop, MetaLink& link, SessionListener& listener)
      : loop_(loop), link_(link), listener_(listener), tasks_(loop) {}

  // Queues one close of `inode`, to be sent to the metaserver soon.
  void Released(InodeId inode);
  // Queues a notice that the file is no longer open for writing. If the notice is lost, the metaserver learns that from
  // the file's last close.
  void EndedWriting(InodeId inode);
  // Called when the file is opened for writing again. Sends a queued EndedWriting notice now, or drops it if there is
  // no connection. If it arrived after the client's next permission to write (a grant), the metaserver would conclude
  // that the client has given that up.
  void BeganWriting(InodeId inode);
  // Queues a notice that the kernel does not know the inode. If it is lost, the metaserver asks when that matters.
  void Disowned(InodeId inode);
  // Queues a notice that the lease on `file` is suspended. If it is lost, the metaserver recalls the lease as usual.
  void HandedBack(InodeId file);
  // Records that the metaserver may have counted an open of `inode` twice, so that a KEEP_ALIVE corrects the count
  // later.
  void MayCountTwice(InodeId inode) { unsure_.push_back(inode); }

  bool HasUnsent() const {
    return !released_.empty() || !written_.empty() || !disowned_.empty() || !handed_back_.empty();
  }
  bool HasUnsure() const { return !unsure_.empty(); }
  bool sending() const { return sending_; }
  // Sends the queued closes. Returns when they are sent, or when there is no connection.
  Task<void> Send();

  // Adds the files with unsent closes to the open files of a request that resumes the session. They must count as open,
  // since their closes are sent afterwards.
  void FillOpen(pb::OpenSessionRequest& request) const;
  // Adds to `request` the files that are completely closed but that the metaserver may still count as open. Only one
  // such request may be in flight at a time.
  void FillKeepAlive(pb::KeepAliveRequest& request);
  void KeepAliveAnswered(const pb::KeepAliveRequest& request);

  // Call Close and Join only after MetaLink::Close.
  void Close() { timer_.reset(); }
  Task<void> Join() { return tasks_.Join(); }

 private:
  void SendSoon();
  void AddUnneeded(pb::ReleaseRequest& request);

  EventLoop& loop_;
  MetaLink& link_;
  SessionListener& listener_;
  std::vector<InodeId> released_;
  std::vector<InodeId> written_;
  std::vector<InodeId> disowned_, handed_back_;
  std::vector<InodeId> unsure_;
  bool sending_ = false;
  std::unique_ptr<EventLoop::Timer> timer_;
  TaskGroup tasks_;
};

}  // namespace shoal::client
