// Handlers of OPEN_SESSION, KEEP_ALIVE, RELEASE and CLOSE_SESSION.
#pragma once

#include <map>
#include <memory>

#include "metaserver/txn/call_info.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/session_table.h"

namespace shoal::meta {

class ChunkHooks;
class HandIn;
class IdAllocator;
class Leases;
class LockOps;
class Mode;
class Sessions;

// Opens, renews and closes client sessions, and informs the components that keep state per session when one is opened.
// Owner: Core; namespace thread.
class SessionOps final : public Component, CoreContext {
 public:
  // `took_over`: another metaserver has served until a moment ago.
  SessionOps(const CoreContext& context, IdAllocator& ids, Sessions& sessions, HandIn& hand_in, Leases& leases,
             LockOps& locks, Mode& mode, ChunkHooks& chunks, bool took_over);
  void Register() override;
  // Loads the sessions that existed before this start, and begins to wait for their clients to reconnect.
  Task<Status> Start() override;
  void Interrupt() override { timer_.reset(); }

 private:
  Task<Result<TxnId>> OpenSession(CallInfo info, const pb::OpenSessionRequest& request,
                                  pb::OpenSessionResponse& response);
  Status TakePart(const std::shared_ptr<Connection>& connection, const pb::OpenSessionRequest& part);
  Task<Result<TxnId>> OpenWhole(CallInfo info, const pb::OpenSessionRequest& request,
                                pb::OpenSessionResponse& response);
  Task<Status> TellLostLocks(SessionId id, pb::OpenSessionResponse& response);
  Task<Result<TxnId>> KeepAlive(CallInfo info, const pb::KeepAliveRequest& request, pb::KeepAliveResponse& response);
  Task<Result<TxnId>> CloseSession(CallInfo info, const pb::CloseSessionRequest& request,
                                   pb::CloseSessionResponse& response);
  Task<Result<TxnId>> ReleaseInodes(CallInfo info, const pb::ReleaseRequest& request, pb::ReleaseResponse& response);
  void CountTold(Session& session, const pb::OpenSessionRequest& request);
  // Schedules the removal of incomplete multi-message OPEN_SESSION requests whose connections have closed.
  void PruneLater();

  IdAllocator& ids_;
  Sessions& sessions_;
  HandIn& hand_in_;
  Leases& leases_;
  LockOps& locks_;
  Mode& mode_;
  ChunkHooks& chunks_;
  const bool took_over_;
  // What has arrived so far of an OPEN_SESSION that is too long for one message.
  struct Parts {
    pb::OpenSessionRequest lists;
    size_t bytes = 0;
  };
  std::map<std::weak_ptr<Connection>, Parts, std::owner_less<>> parts_;
  std::unique_ptr<EventLoop::Timer> timer_;
};

}  // namespace shoal::meta
