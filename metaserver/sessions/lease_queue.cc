#include "metaserver/sessions/lease_queue.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace shoal::meta {

class LeaseQueue::Place {
 public:
  Place(EventLoop& loop, InodeId of, SessionId whose) : inode(of), session(whose), front(loop) {}

  const InodeId inode;
  const SessionId session;
  std::optional<std::list<PlacePtr>::iterator> position;  // unset once the operation has ended
  size_t waits = 0;
  bool lapsed = true;
  std::unique_ptr<EventLoop::Timer> lapse;
  WaitList front;
};

// The operation owns its ticket. A recall may outlast the operation, and owns only the place.
class LeaseQueue::Ticket {
 public:
  Ticket(LeaseQueue& queue, PlacePtr place) : queue_(queue), place_(std::move(place)) {}
  ~Ticket() { queue_.Leave(*place_); }
  Ticket(const Ticket&) = delete;
  Ticket& operator=(const Ticket&) = delete;
  const PlacePtr& place() const { return place_; }

 private:
  LeaseQueue& queue_;
  PlacePtr place_;
};

LeaseQueue::PlacePtr LeaseQueue::Join(View& view, InodeId inode, SessionId session) {
  std::shared_ptr<void>& ticket = view.TicketFor(inode);
  if (!ticket) {
    std::list<PlacePtr>& queue = queues_[inode];
    const auto position = queue.insert(queue.end(), std::make_shared<Place>(loop_, inode, session));
    (*position)->position = position;
    ticket = std::make_shared<Ticket>(*this, *position);
  }
  return static_cast<const Ticket*>(ticket.get())->place();
}

bool LeaseQueue::Blocks(InodeId inode, SessionId session) const {
  const auto queue = queues_.find(inode);
  if (queue == queues_.end()) return false;
  const auto first = std::ranges::find_if(
      queue->second, [session](const PlacePtr& place) { return place->session == session || !place->lapsed; });
  return first != queue->second.end() && (*first)->session != session;
}

void LeaseQueue::BeginWait(Place& place) {
  ++place.waits;
  place.lapsed = false;
  place.lapse.reset();
}

void LeaseQueue::EndWait(Place& place, Duration patience) {
  if (--place.waits > 0 || !place.position) return;
  place.lapse = loop_.RunAfter(patience, [this, &place] {
    place.lapsed = true;
    WakeFront(place.inode);
  });
}

Task<void> LeaseQueue::AwaitFront(PlacePtr place) {
  if (place->position && Blocks(place->inode, place->session)) co_await place->front.Wait();
}

void LeaseQueue::Leave(Place& place) {
  std::list<PlacePtr>& queue = queues_.at(place.inode);
  queue.erase(*std::exchange(place.position, std::nullopt));
  place.lapse.reset();
  place.front.WakeAll();
  if (queue.empty()) queues_.erase(place.inode);
  else WakeFront(place.inode);
}

void LeaseQueue::WakeFront(InodeId inode) {
  const std::list<PlacePtr>& queue = queues_.at(inode);
  const auto front = std::ranges::find_if(queue, [](const PlacePtr& place) { return !place->lapsed; });
  if (front != queue.end()) (*front)->front.WakeAll();
}

void LeaseQueue::Wake(InodeId inode, SessionId session) {
  const auto queue = queues_.find(inode);
  if (queue == queues_.end()) return;
  for (const PlacePtr& place : queue->second) {
    if (place->session == session) place->front.WakeAll();
  }
}

void LeaseQueue::WakeAll() {
  for (const auto& [inode, queue] : queues_) {
    for (const PlacePtr& place : queue) place->front.WakeAll();
  }
}

}  // namespace shoal::meta
