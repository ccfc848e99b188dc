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

// Sends periodic KEEP_ALIVE requests to the metaserver, one at a time. The replies report the last durable transaction
// and the metaserver's time, and bring reserved inode numbers. Owner: Session; runs on its event loop.
class KeepAliveSender {
 public:
  KeepAliveSender(EventLoop& loop, RpcContext& context, MetaLink& link, SessionListener& listener,
                  ReleaseSender& releases, Unsynced& unsynced, InodeReservation& inodes, ClusterClock& clock);

  void Start() { tasks_.Spawn(Run()); }
  // Sends the next KEEP_ALIVE without waiting for the rest of the usual pause.
  void SendSoon() { wake_.WakeAll(); }
  // Call this after adding a change to Unsynced, the list of changes not yet durable on the metaserver. It may bring
  // the next KEEP_ALIVE forward. `first` says that the list was empty before.
  void UnsyncedHasGrown(bool first);
  // Waits until the list of changes not yet durable (Unsynced) has room. Also returns if there is no connection, since
  // no reply can then add to the list.
  Task<void> WaitForRoom();

  // Notes that changes which the metaserver lost are about to be replayed. A later KEEP_ALIVE reply reports whether the
  // replay failed.
  void BeginReplay(const pb::OpenSessionResponse& opened);
  // Returns true while changes that the metaserver lost are being resent: from BeginReplay until they are durable.
  bool replaying() const { return replay_.has_value(); }

  void ConnectionClosed();
  void NewSession() { replay_.reset(); }
  // Close stops the sender, and Join waits for its task. Call both after MetaLink::Close.
  void Close();
  Task<void> Join() { return tasks_.Join(); }

 private:
  struct Replay {
    std::set<InodeId> inodes;
    uint64_t end = 0;  // the replay is over when this transaction is durable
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
  bool refused_ = false;  // the last KEEP_ALIVE failed, perhaps because the metaserver can't sync
  WaitList wake_;
  WaitList room_;
  std::unique_ptr<EventLoop::Timer> timer_;  // ends the pause between two requests; null otherwise
  TaskGroup tasks_;
};

}  // namespace shoal::client
