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

// A session outlasts its connections: whether there is one at the moment is not part of the state.
enum class SessionState {
  kStarting,  // none was opened yet. A client that wants none stays here
  kOpen,      // as far as this client knows; the next connection resumes it
  kEnded,     // the next connection opens another one
  kRefused,   // the metaserver takes this client's key no more; with a new key it may be kOpen again
  kRestored,  // the metadata was restored from a backup; only kClosed follows
  kClosed,    // nothing is sent any more, and nothing follows
};

// All parts of a Session send through it, and it makes every change of the state. It counts how often the leases were
// lost. Owner: Session; lives on its loop.
class MetaLink {
 public:
  static constexpr Duration kTryTime = 20s;  // of one attempt at an ordinary request

  // `open` is called on each new connection before anybody else gets it; an error closes that.
  MetaLink(EventLoop& loop, RpcContext& context, const std::vector<Address>& addresses, SessionListener& listener,
           std::function<Task<Status>(std::shared_ptr<Connection>)> open);

  // The live connection or null.
  std::shared_ptr<Connection> current() const { return metaservers_.current(); }
  // That, or a new one. Errors: kTimeout at the deadline; at once those that waiting does not mend, such as
  // kAuthFailed, kWrongCluster, kAccessDenied and kRestored; kCancelled after Close.
  Task<Result<std::shared_ptr<Connection>>> Connect(SteadyTime deadline);

  // As the metaserver has said (OpenSessionResponse.jitter_ms).
  void SetJitter(Duration jitter);
  void Confirmed() { metaservers_.Confirmed(); }  // as that of Metaservers
  Duration queue_time() const { return metaservers_.queue_time(); }

  SessionState state() const { return state_; }
  bool closed() const { return state_ == SessionState::kClosed; }
  uint64_t session() const { return session_; }  // 0: there is none to resume
  const std::string& client_uuid() const { return client_uuid_; }
  Liveness& liveness() { return liveness_; }
  const Liveness& liveness() const { return liveness_; }

  // ---- changes of the state ----
  // The first connection is to resume a predecessor's session.
  void Inherit(uint64_t session, std::string client_uuid) {
    session_ = session;
    client_uuid_ = std::move(client_uuid);
  }
  // The metaserver has opened or resumed this session.
  void Opened(uint64_t session);
  // It knows the session no more.
  void Ended();
  // A request on this connection was told so: that is closed, and the leases are lost.
  void EndedOn(Connection& connection, const Error& why);
  // It may still know the session, but that can't go on: this client opens the next one as a stranger.
  void Abandon();
  // The key was revoked, or has expired. The leases are lost.
  void Refused(const Error& why);
  // What this client knows and holds belongs to another history. The leases are lost.
  void Restored(const std::string& what);
  void Close();
  // After Close: waits for the attempts to connect.
  Task<void> Join() { return metaservers_.Stop(); }

  // ---- leases ----
  // See SessionListener::LeasesLost.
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
  std::string refusal_;  // the last one that was logged
  uint64_t losses_ = 0;
  std::optional<SteadyTime> next_try_;  // to connect; none: there was a connection since the last one
};

}  // namespace shoal::client
