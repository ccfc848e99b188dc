// AreaOps: handles requests on areas, the directories that have a trash, a quota, snapshots or a change feed.
#pragma once

#include "metaserver/areas/credit.h"
#include "metaserver/areas/first_count.h"
#include "metaserver/events/author.h"
#include "metaserver/events/journal.h"
#include "metaserver/ops/namespace.h"

namespace shoal::meta {

// Checks that the caller may change the trash, quota, snapshot or feed settings of `directory`: it must exist, and the
// caller must be its owner or the superuser. A key that is confined to a subtree may not manage that subtree's root,
// unless it is confined only because a mount shows just that subtree (`mounted_root`). Runs inside an operation.
Status CheckMayManage(View& view, const pb::Caller& caller, InodeId directory);
// Returns the record with the directory's trash, quota, snapshot and feed settings. If there is none, creates it and
// recalls the clients' leases on the directory. Runs inside an operation, after CheckMayManage. With `for_snapshot`, it
// does not wait for shared leases to be returned, since only the holder of an exclusive lease could remove the
// directory without asking the metaserver first.
Result<pb::AreaRecord*> MakeArea(const Namespace& ns, View& view, InodeId directory, bool for_snapshot = false);
// Returns kInvalidArgument if a setting in `request` is out of range, or conflicts with another.
Status CheckSettings(const pb::SetAreaRequest& request);
// Returns a description of what `request` changes, for the event journal.
std::string SettingsText(const pb::SetAreaRequest& request);
// Writes "PATH: what" into the event journal, where PATH is the path of `directory`.
Task<void> NoteAtArea(const Namespace& ns, Journal& journal, EventKind kind, InodeId directory, std::string what,
                      Author by);

// Handles SET_AREA, GET_AREAS and EMPTY_TRASH. Owner: AreaService; runs on the namespace thread.
class AreaOps {
 public:
  AreaOps(EventLoop& loop, const Namespace& ns, const AreaTable& areas, Journal& journal, CreditLedger& credit,
          FirstCount& first_count)
      : loop_(loop), ns_(ns), areas_(areas), journal_(journal), credit_(credit), first_count_(first_count) {}
  void Register();
  // Prepares `directory` to be the root to which a client key is confined, by giving it a quota (see
  // namespace/key_root.h). Runs inside an operation. A new quota's usage is counted later, in the background.
  Status MakeKeyRoot(View& view, InodeId directory);

  // To set a quota limit, call these two in order. MakeQuota runs inside an operation: it returns the directory's
  // quota, and creates an unlimited one if there is none. SettleQuota waits until the usage is counted, and clients
  // have returned the shares of free quota (credit) that they got earlier.
  Result<pb::QuotaRecord*> MakeQuota(View& view, InodeId directory);
  Task<Status> SettleQuota(InodeId directory);

 private:
  Task<Result<TxnId>> Set(CallInfo info, const pb::SetAreaRequest& request, pb::SetAreaResponse& response);
  Task<Result<TxnId>> Empty(CallInfo info, const pb::EmptyTrashRequest& request, pb::EmptyTrashResponse& response);
  Task<Result<TxnId>> Get(CallInfo info, const pb::GetAreasRequest& request, pb::GetAreasResponse& response);
  // Returns the directories with a trash, quota, snapshots or feed to report in one GET_AREAS response. Leaves out
  // those outside the subtree to which the caller's key is confined.
  Task<Result<std::vector<InodeId>>> Find(const pb::GetAreasRequest& request, pb::GetAreasResponse& response);
  Status Change(View& view, const pb::SetAreaRequest& request);
  Status ChangeQuota(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area);
  Status ChangeSchedule(View& view, const pb::SetAreaRequest& request, pb::AreaRecord* area);
  uint64_t QuotaIdOf(InodeId directory) const;

  EventLoop& loop_;
  const Namespace& ns_;
  const AreaTable& areas_;
  Journal& journal_;
  CreditLedger& credit_;
  FirstCount& first_count_;
};

}  // namespace shoal::meta
