// KeepAliveSender: keeps the session alive, and connects again when the connection is lost.
#pragma once

#include <memory>
#include <optional>
#include <set>

#include "client/session/cluster_clock.h"
#include "client/session/inode_reservation.h"
#include "client/session/meta_link.h"
#include "client/session/release_sender.h"
#include "client/session/unsynced.h"

namespace shoal::client {

// One KEEP_ALIVE is under way at a time. Its answers say what is durable and what time it is, and bring inode numbers.
// Owner: Session; lives on its loop. No errors.
class KeepAliveSender {
 public:
  KeepAliveSender(EventLoop& loop, RpcContext& context, MetaLink& link, SessionListener& listener,
                  ReleaseSender& releases, Unsynced& unsynced, InodeReservation& inodes, ClusterClock& clock);

  void Start() { tasks_.Spawn(Run()); }
  // Ends the pause before the next one.
  void SendSoon() { wake_.WakeAll(); }
  // Something was added to Unsynced; `first`: that was empty.
  void UnsyncedHasGrown(bool first);
  // Ends when Unsynced is not full, or there is no connection: then nothing is answered, so nothing more is kept.
  Task<void> WaitForRoom();

  // Changes are about to be handed in. Whether that fails is told by later answers.
  void BeginReplay(const pb::OpenSessionResponse& opened);
  // Until then, and until the listener has heard of a failure.
  bool replaying() const { return replay_.has_value(); }

  void ConnectionClosed();
  void NewSession() { replay_.reset(); }
  // Both after the link's Close.
  void Close();
  Task<void> Join() { return tasks_.Join(); }

 private:
  struct Replay {
    std::set<InodeId> inodes;
    uint64_t end = 0;  // it is over when this transaction is durable
  };

  Task<void> Run();
  Duration Pause() const;
  void WakeAfter(Duration pause);
  Task<void> SendOne();
  void Hear(const Reply& reply);
  void EndReplay(const pb::KeepAliveResponse& response);

  EventLoop& loop_;
  RpcContext& context_;
  MetaLink& link_;
  SessionListener& listener_;
  ReleaseSender& releases_;
  Unsynced& unsynced_;
  InodeReservation& inodes_;
  ClusterClock& clock_;
  std::optional<Replay> replay_;
  bool refused_ = false;  // the last one, perhaps because the metaserver can't sync
  WaitList wake_;
  WaitList room_;
  std::unique_ptr<EventLoop::Timer> timer_;  // during the pause
  TaskGroup tasks_;
};

}  // namespace shoal::client
