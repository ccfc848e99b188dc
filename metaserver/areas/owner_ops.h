// OwnerOps: the requests for per-user and per-group limits within a quota.
#pragma once

#include "metaserver/areas/area_ops.h"

namespace shoal::meta {

// Handles SET_OWNER_QUOTA and LIST_OWNERS, which set and list the limits of users and groups within a quota. Owner:
// AreaService; runs on the namespace thread.
class OwnerOps {
 public:
  OwnerOps(const Namespace& ns, const AreaTable& areas, Journal& journal, CreditLedger& credit, AreaOps& area_ops)
      : ns_(ns), areas_(areas), journal_(journal), credit_(credit), area_ops_(area_ops) {}
  void Register();

  // Returns whether removed quotas may have left per-user or per-group records for DeleteEnded to delete.
  bool HasEnded() const { return deleted_ != areas_.ended_owner_quotas(); }
  // Deletes the OwnerRecords of quotas that no longer exist.
  Task<Status> DeleteEnded();

 private:
  Task<Result<TxnId>> Set(CallInfo info, const pb::SetOwnerQuotaRequest& request, pb::SetOwnerQuotaResponse& response);
  Task<Result<TxnId>> List(CallInfo info, const pb::ListOwnersRequest& request, pb::ListOwnersResponse& response);
  Status Change(View& view, const pb::SetOwnerQuotaRequest& request, pb::SetOwnerQuotaResponse* response);

  const Namespace& ns_;
  const AreaTable& areas_;
  Journal& journal_;
  CreditLedger& credit_;
  AreaOps& area_ops_;
  uint64_t deleted_ = 0;  // the value of AreaTable::ended_owner_quotas() when the last successful DeleteEnded began
};

}  // namespace shoal::meta
