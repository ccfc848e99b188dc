// AreaOps: SET_AREA and GET_AREAS.
#pragma once

#include "metaserver/areas/credit.h"
#include "metaserver/areas/first_count.h"
#include "metaserver/events/author.h"
#include "metaserver/events/journal.h"
#include "metaserver/ops/namespace.h"

namespace shoal::meta {

// Part of an operation: the directory must be there, and the caller its owner or the superuser. The root of the
// caller's key is refused.
Status CheckMayManage(View& view, const pb::Caller& caller, InodeId directory);
// Part of an operation, after that: the directory's area, which is made if need be. Clients must hear of a new one.
// `for_snapshot`: that matters only to a client that may remove the directory early, so readers are not awaited.
Result<pb::AreaRecord*> MakeArea(const Namespace& ns, View& view, InodeId directory, bool for_snapshot = false);
// kInvalidArgument if a setting is out of range.
Status CheckSettings(const pb::SetAreaRequest& request);
// What the request changes, for the journal.
std::string SettingsText(const pb::SetAreaRequest& request);
// Writes "PATH: what" into the journal.
Task<void> NoteAtArea(const Namespace& ns, Journal& journal, EventKind kind, InodeId directory, std::string what,
                      Author by);

// Owner: AreaService; namespace thread.
class AreaOps {
 public:
  AreaOps(EventLoop& loop, const Namespace& ns, const AreaTable& areas, const Primacy* primacy, Journal& journal,
          CreditLedger& credit, FirstCount& first_count)
      : loop_(loop),
        ns_(ns),
        areas_(areas),
        primacy_(primacy),
        journal_(journal),
        credit_(credit),
        first_count_(first_count) {}
  void Register();
  // Part of an operation: see namespace/key_root.h. The first count follows in the background.
  Status MakeKeyRoot(View& view, InodeId directory);

  // The three steps of setting a limit. MakeQuota is part of an operation: it gives the directory's quota, and makes an
  // unlimited one if there is none. SettleQuota ends when the usage is counted, and clients hold no older credit.
  Task<Status> PrepareQuota();
  Result<pb::QuotaRecord*> MakeQuota(View& view, InodeId directory);
  Task<Status> SettleQuota(InodeId directory);

 private:
  Task<Result<TxnId>> Set(CallInfo info, const pb::SetAreaRequest& request, pb::SetAreaResponse& response);
  Task<Result<TxnId>> Empty(CallInfo info, const pb::EmptyTrashRequest& request, pb::EmptyTrashResponse& response);
  Task<Result<TxnId>> Get(CallInfo info, const pb::GetAreasRequest& request, pb::GetAreasResponse& response);
  // The areas for one answer, as far as they are within the caller's root.
  Task<Result<std::vector<InodeId>>> Find(const pb::GetAreasRequest& request, pb::GetAreasResponse& response);
  Status Change(View& view, const pb::SetAreaRequest& request);
  Status ChangeQuota(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area);
  Status ChangeSchedule(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area);
  uint64_t QuotaIdOf(InodeId directory) const;

  EventLoop& loop_;
  const Namespace& ns_;
  const AreaTable& areas_;
  const Primacy* primacy_;
  Journal& journal_;
  CreditLedger& credit_;
  FirstCount& first_count_;
};

}  // namespace shoal::meta
