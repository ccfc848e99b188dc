// MetaLink: the connection to the metaserver, and the state of the session that goes over it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "client/session/listener.h"
#include "client/session/liveness.h"
#include "common/cluster/metaservers.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// The state of the client's session with the metaserver. A session outlives its connections, so the state does not say
// whether one is open.
enum class SessionState {
  kStarting,  // no session was opened yet; a client that needs none stays in this state
  kOpen,      // open as far as this client knows; the next connection resumes it
  kEnded,     // the session is gone; the next connection opens a new one
  kRefused,   // the metaserver refuses this client's key; a new key may lead back to kOpen
  kRestored,  // the metadata was restored from a backup; only kClosed follows
  kClosed,    // nothing is sent any more; this state is final
};

// Holds the connection to the metaserver that all parts of a Session use, and makes all changes of SessionState. It
// also counts how often the client has lost its leases. Owner: Session; runs on its event loop.
class MetaLink {
 public:
  static constexpr Duration kTryTime = 20s;  // timeout of one attempt at an ordinary request

  // `open` is called on each new connection before any other code may use it. If it fails, the connection is closed.
  MetaLink(EventLoop& loop, RpcContext& context, const std::vector<Address>& addresses, SessionListener& listener,
           std::function<Task<Status>(std::shared_ptr<Connection>)> open);

  // Returns the current connection to the metaserver, or null if there is none.
  std::shared_ptr<Connection> current() const { return metaservers_.current(); }
  // Returns the current connection, or makes a new one. Fails with kTimeout at the deadline, and with kCancelled after
  // Close. Errors that retrying can't fix are returned at once, such as kAuthFailed, kWrongCluster, kAccessDenied and
  // kRestored.
  Task<Result<std::shared_ptr<Connection>>> Connect(SteadyTime deadline);

  // Sets the longest random delay before a reconnect, which the metaserver chooses (OpenSessionResponse.jitter_ms).
  void SetJitter(Duration jitter);
  // Notes a reply that only the primary metaserver can give. In a cluster with many clients, that postpones the next
  // check of who the primary is.
  void Confirmed() { metaservers_.Confirmed(); }
  Duration queue_time() const { return metaservers_.queue_time(); }

  SessionState state() const { return state_; }
  bool closed() const { return state_ == SessionState::kClosed; }
  uint64_t session() const { return session_; }  // Returns the session's id, or 0 if there is no session to resume.
  const std::string& client_uuid() const { return client_uuid_; }
  Liveness& liveness() { return liveness_; }
  const Liveness& liveness() const { return liveness_; }

  // ---- changes of the state ----
  // Takes over the session of the mount's previous process, so that the first connection resumes it.
  void Inherit(uint64_t session, std::string client_uuid) {
    session_ = session;
    client_uuid_ = std::move(client_uuid);
  }
  // Records that the metaserver has opened or resumed this session.
  void Opened(uint64_t session);
  // Records that the metaserver no longer knows the session, so that the next connection opens a new one.
  void Ended();
  // Handles a reply on `connection` that says the session has ended: closes that connection, and gives up the leases.
  void EndedOn(Connection& connection, const Error& why);
  // Gives up a session that the metaserver may still know. Changes the client's UUID, so that the next session is
  // opened as a different client.
  void Abandon();
  // Records that the client's access key was revoked or has expired, and gives up the leases.
  void Refused(const Error& why);
  // Records that the metadata was restored from a backup, which invalidates all of this client's state, and gives up
  // the leases.
  void Restored(const std::string& what);
  void Close();
  // Waits for connection attempts to finish. Call it after Close.
  Task<void> Join() { return metaservers_.Stop(); }

  // ---- leases ----
  // Counts a loss of all leases, and reports it to SessionListener::LeasesLost. If `certain` is false, the metaserver
  // may still consider the leases held.
  void LoseLeases(bool certain = true);
  uint64_t losses() const { return losses_; }

 private:
  Error NobodyAnswers(const Error& last) const;
  Error UnknownHosts() const;

  EventLoop& loop_;
  SessionListener& listener_;
  Dispatcher dispatcher_;
  Metaservers metaservers_;
  Liveness liveness_;
  SessionState state_ = SessionState::kStarting;
  uint64_t session_ = 0;
  std::string client_uuid_;
  std::string refusal_;  // the last logged reason for refusing the key, so that it is logged once
  uint64_t losses_ = 0;
  std::optional<SteadyTime> next_try_;  // time of the next attempt to connect; unset after a successful one
};

}  // namespace shoal::client
