// Handlers of LIST_CLIENTS, LIST_LOCKS and EVICT.
#pragma once

#include <string>

#include "common/proto/clients.pb.h"
#include "metaserver/sessions/lock_ops.h"
#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Leases;
class Sessions;

// Answers the operator's requests to list clients and locks, and to evict a client. Long lists come in pages, which are
// not consistent with each other in time. An unknown inode or session gives kNotFound. Namespace thread; owner: Core.
class ClientOps final : public Component, CoreContext {
 public:
  ClientOps(const CoreContext& context, Sessions& sessions, Leases& leases, LockOps& locks)
      : CoreContext(context), sessions_(sessions), leases_(leases), locks_(locks) {}
  void Register() override;

 private:
  Task<Result<TxnId>> ListClients(CallInfo info, const pb::ListClientsRequest& request,
                                  pb::ListClientsResponse& response);
  Task<Result<TxnId>> ListLocks(CallInfo info, const pb::ListLocksRequest& request, pb::ListLocksResponse& response);
  Task<Result<TxnId>> Evict(CallInfo info, const pb::EvictRequest& request, pb::EvictResponse& response);
  // Fills `response` with one page of locks: those of the file `only`, or of all files if `only` is not set.
  void FillPage(const pb::ListLocksRequest& request, InodeId only, pb::ListLocksResponse* response) const;
  // Fills in the paths of the files in `response`, and keeps only the files whose path begins with `below`.
  Task<Status> NameFiles(std::string below, pb::ListLocksResponse* response);
  void NameClients(pb::ListLocksResponse* response) const;

  Sessions& sessions_;
  Leases& leases_;
  LockOps& locks_;
};

}  // namespace shoal::meta
