// ReleaseSender: tells the metaserver which opens have ended.
#pragma once

#include <memory>
#include <vector>

#include "client/session/meta_link.h"

namespace shoal::client {

// Releases go in batches (RELEASE), and each at most once: a second time it could end an open made meanwhile. So a file
// may count as open too often when the answer to a release or an open was lost; KEEP_ALIVE tells of those once they
// are closed altogether. Owner: Session; lives on its loop. No errors.
class ReleaseSender {
 public:
  ReleaseSender(EventLoop& loop, MetaLink& link) : loop_(loop), link_(link), tasks_(loop) {}

  // An open of this inode has ended: the metaserver is told soon.
  void Released(InodeId inode);
  // The file is no longer open for writing. If that message is lost, its last close tells.
  void EndedWriting(InodeId inode);
  // The file is open for writing again. Sends a waiting EndedWriting now: if it came after the next grant, the
  // metaserver would conclude that the client has dropped that grant.
  void BeganWriting(InodeId inode);
  // The metaserver may have counted an open of it twice.
  void MayCountTwice(InodeId inode) { unsure_.push_back(inode); }

  bool HasUnsent() const { return !released_.empty() || !written_.empty(); }
  bool HasUnsure() const { return !unsure_.empty(); }
  bool sending() const { return sending_; }
  // Ends when all are sent, or there is no connection.
  Task<void> Send();

  // Those that are not sent yet count as open in a resumed session, since they are released after that.
  void FillOpen(pb::OpenSessionRequest& request) const;
  // Names those that may count too often and are closed. One such request is under way at a time.
  void FillKeepAlive(pb::KeepAliveRequest& request, const SessionListener& listener);
  void KeepAliveAnswered(const pb::KeepAliveRequest& request);

  // Both after the link's Close.
  void Close() { timer_.reset(); }
  Task<void> Join() { return tasks_.Join(); }

 private:
  void SendSoon();

  EventLoop& loop_;
  MetaLink& link_;
  std::vector<InodeId> released_;
  std::vector<InodeId> written_;
  std::vector<InodeId> unsure_;
  bool sending_ = false;
  std::unique_ptr<EventLoop::Timer> timer_;
  TaskGroup tasks_;
};

}  // namespace shoal::client
