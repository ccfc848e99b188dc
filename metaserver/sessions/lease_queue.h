// LeaseQueue: serves the operations that compete for an inode's leases in the order of their arrival.
#pragma once

#include <list>
#include <memory>
#include <unordered_map>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// An operation takes a place in an inode's queue when it first has to wait for that inode, and keeps the place until it
// ends. No session gets a new lease while another one has a place ahead of it, since that lease would only have to be
// recalled at once. So busy clients can't starve anybody.
//
// An operation may go on to wait for something else, such as a silent holder of another inode. Its place then lapses,
// and holds nobody up, until the operation waits for this inode again.
//
// Owner: Leases; namespace thread. It must outlive all operations.
class LeaseQueue {
 public:
  class Place;
  using PlacePtr = std::shared_ptr<Place>;

  explicit LeaseQueue(EventLoop& loop) : loop_(loop) {}

  // Returns the place of `view`'s operation in the inode's queue; a new one is the last. `session` is the one that may
  // get a lease by this place, or none.
  PlacePtr Join(View& view, InodeId inode, SessionId session);
  // Returns whether a place that has not lapsed comes before all of the session's.
  bool Blocks(InodeId inode, SessionId session) const;
  // Call these around each wait of the place's operation for its inode. The place lapses `patience` after the wait.
  void BeginWait(Place& place);
  void EndWait(Place& place, Duration patience);
  // Waits until the place may have come to the front, or until Wake or WakeAll.
  Task<void> AwaitFront(PlacePtr place);
  void Wake(InodeId inode, SessionId session);
  void WakeAll();

 private:
  class Ticket;
  void Leave(Place& place);
  void WakeFront(InodeId inode);

  EventLoop& loop_;
  std::unordered_map<InodeId, std::list<PlacePtr>> queues_;
};

}  // namespace shoal::meta
