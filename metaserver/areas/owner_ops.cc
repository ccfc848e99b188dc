#include "metaserver/areas/owner_ops.h"

#include <fmt/format.h>

#include <set>

#include "common/base/test_cap.h"
#include "common/rpc/client_key.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/scans.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/txn/features.h"

namespace shoal::meta {
namespace {

const size_t kOwnersInAnswer = TestCap<size_t>(4096), kDeletedAtOnce = TestCap<size_t>(256);

Status CheckOwnerKind(pb::OwnerKind kind) {
  if (kind == pb::OWNER_USER || kind == pb::OWNER_GROUP) return {};
  return Fail(ErrorCode::kInvalidArgument, "an owner is a user or a group");
}

// Wraps a user's or group's limits in a SetAreaRequest, so that CheckSettings and SettingsText can be reused for them.
pb::SetAreaRequest AsQuotaChange(const pb::OwnerLimits& limits) {
  pb::SetAreaRequest change;
  if (limits.has_max_bytes()) change.set_max_bytes(limits.max_bytes());
  if (limits.has_max_files()) change.set_max_files(limits.max_files());
  return change;
}

std::string OwnerChangeText(const pb::SetOwnerQuotaRequest& request) {
  const std::string kind = request.kind() == pb::OWNER_USER ? "user" : "group";
  return fmt::format("{}: {}", request.has_owner() ? fmt::format("{} {}", kind, request.owner()) : "each " + kind,
                     request.remove() ? "limits removed" : SettingsText(AsQuotaChange(request.limits())));
}

// Adds to `response` the usage and limits of the caller's own user or groups. Includes those that own no files yet,
// because their limits are still of interest.
Status ListOwn(View& view, uint64_t quota, const pb::ListOwnersRequest& request, pb::ListOwnersResponse* response) {
  const pb::Caller& caller = request.caller();
  std::set<uint32_t> own{request.kind() == pb::OWNER_USER ? caller.uid() : caller.gid()};
  if (request.kind() == pb::OWNER_GROUP) own.insert(caller.groups().begin(), caller.groups().end());
  for (uint32_t owner : own) view.Want<pb::OwnerRecord>(Account{quota, request.kind(), owner}.key());
  for (uint32_t owner : own) {
    TRY_ASSIGN(*response->add_owners(), ReadAccount(view, {quota, request.kind(), owner}));
  }
  return {};
}

}  // namespace

void OwnerOps::Register() {
  ns_.driver.OnTask(pb::SET_OWNER_QUOTA, this, &OwnerOps::Set);
  ns_.driver.OnTask(pb::LIST_OWNERS, this, &OwnerOps::List);
}

Task<Result<TxnId>> OwnerOps::Set(CallInfo info, const pb::SetOwnerQuotaRequest& request,
                                  pb::SetOwnerQuotaResponse& response) {
  const InodeId directory(request.inode());
  CO_TRY(CheckOwnerKind(request.kind()));
  CO_TRY(CheckSettings(AsQuotaChange(request.limits())));
  if (request.remove() == (request.limits().has_max_bytes() || request.limits().has_max_files()))
    co_return Fail(ErrorCode::kInvalidArgument, "an owner's limits are either set or removed");
  auto change = [&](View& view) { return Change(view, request, &response); };
  CO_TRY_ASSIGN(const TxnId txn, co_await ns_.driver.Execute(change, CommitLevel::kDurable, info.deadline));
  const Author by = AuthorOf(info);
  if (!request.remove() || response.removed())
    co_await NoteAtArea(ns_, journal_, EventKind::kAreaChanged, directory, OwnerChangeText(request), by);
  CO_TRY(co_await area_ops_.SettleQuota(directory));
  co_return txn;
}

Status OwnerOps::Change(View& view, const pb::SetOwnerQuotaRequest& request, pb::SetOwnerQuotaResponse* response) {
  const InodeId directory(request.inode());
  TRY(CheckMayManage(view, request.caller(), directory));
  const Area* before = areas_.Find(directory);
  if (request.remove() && (!before || !before->record.quota().has_owners())) return {};
  TRY(UseFeature(view, kOwnersFeature));
  TRY_ASSIGN(pb::QuotaRecord * quota, area_ops_.MakeQuota(view, directory));
  if (!quota->has_owners()) quota->mutable_owners()->set_counting(true);
  pb::OwnerQuotas::Rules& rules = request.kind() == pb::OWNER_USER ? *quota->mutable_owners()->mutable_users()
                                                                   : *quota->mutable_owners()->mutable_groups();
  const bool had_limits = HasLimits(rules);
  if (request.has_owner()) {
    TRY(ChangeOwner(view, {quota->id(), request.kind(), request.owner()}, [&](pb::OwnerRecord& record) {
      response->set_removed(request.remove() && record.has_limits());
      rules.set_exceptions(rules.exceptions() - record.has_limits() + !request.remove());
      if (request.remove()) record.clear_limits();
      else record.mutable_limits()->MergeFrom(request.limits());
    }));
  } else {
    pb::OwnerLimits& defaults = *rules.mutable_defaults();
    response->set_removed(request.remove() && defaults.ByteSizeLong() > 0);
    defaults.MergeFrom(request.limits());
    if (request.remove() || defaults.max_bytes() == kNoLimit) defaults.clear_max_bytes();
    if (request.remove() || defaults.max_files() == kNoLimit) defaults.clear_max_files();
  }
  if (!had_limits && HasLimits(rules)) view.OnApplied([this](TxnId) { credit_.OwnerLimitsBegan(); });
  return {};
}

Task<Result<TxnId>> OwnerOps::List(CallInfo info, const pb::ListOwnersRequest& request,
                                   pb::ListOwnersResponse& response) {
  CO_TRY(CheckOwnerKind(request.kind()));
  const InodeId directory(request.inode());
  const pb::ClientRights* rights = info.connection ? info.connection->rights() : nullptr;
  pb::QuotaRecord quota;
  auto look = [&](View& view) -> Status {
    response.Clear();
    const Area* area = areas_.Find(directory);
    if (!area || !area->record.quota().has_owners()) return Fail(ErrorCode::kNoData, "it is not counted by owner");
    quota = area->record.quota();
    if (quota.owners().counting()) return Fail(ErrorCode::kBusy, "its owners are still being counted: try again later");
    const Status manages = CheckMayManage(view, request.caller(), directory);
    if (view.abandoned()) return manages;
    response.set_only_own(!manages || (rights && !CheckMethod(*rights, pb::SET_OWNER_QUOTA)));
    return response.only_own() ? ListOwn(view, quota.id(), request, &response) : Status();
  };
  CO_TRY_ASSIGN(const TxnId seen, co_await ns_.driver.Execute(look, CommitLevel::kLogged, info.deadline));
  if (response.only_own()) co_return seen;
  const Key all(KeyKind::kOwner, quota.id(), request.kind());
  const Key first(KeyKind::kOwner, quota.id(), request.kind(), request.has_after() ? request.after() + uint64_t{1} : 0);
  Pages pages(ns_.store, {first, all.PrefixEnd()}, kOwnersInAnswer);
  CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
  for (const ScannedRecord& scanned : page) {
    CO_TRY_ASSIGN(const auto record, ParseScanned<pb::OwnerRecord>(scanned));
    *response.add_owners() = DescribeOwner(quota, Account::Of(scanned.key), record);
  }
  response.set_more(pages.more());
  co_return seen;
}

Task<Status> OwnerOps::DeleteEnded() {
  const uint64_t ended = areas_.ended_owner_quotas();
  if (!HasEnded() || ns_.mode.read_only()) co_return Status();
  CO_TRY(co_await ns_.commit.Wait(ns_.commit.submitted(), CommitLevel::kLogged));
  for (Key from(KeyKind::kOwner);;) {
    Pages pages(ns_.store, {from, Key(KeyKind::kOwner).PrefixEnd()}, kDeletedAtOnce);
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    if (page.empty()) break;
    auto drop = [&](View& view) {
      for (const ScannedRecord& record : page) {
        if (!areas_.quotas().contains(record.key.number(0))) view.Delete(record.key);
      }
      return Status();
    };
    CO_TRY(co_await ns_.driver.Execute(drop));
    const Key& last = page.back().key;
    from = (areas_.quotas().contains(last.number(0)) ? Key(KeyKind::kOwner, last.number(0)) : last).PrefixEnd();
  }
  deleted_ = ended;
  co_return Status();
}

}  // namespace shoal::meta
