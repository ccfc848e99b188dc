#include "metaserver/namespace/owners.h"

#include <algorithm>

namespace shoal::meta {
namespace {

uint64_t FreeOf(bool limited, uint64_t limit, uint64_t used) {
  return limited ? limit - std::min(limit, used) : kNoLimit;
}

pb::OwnerUsage DescribeQuota(const pb::QuotaRecord& quota) {
  pb::OwnerUsage usage;
  usage.set_bytes(std::max<int64_t>(quota.usage().bytes(), 0));
  usage.set_files(std::max<int64_t>(quota.usage().files(), 0));
  if (quota.has_max_bytes()) usage.mutable_limits()->set_max_bytes(quota.max_bytes());
  if (quota.has_max_files()) usage.mutable_limits()->set_max_files(quota.max_files());
  return usage;
}

}  // namespace

pb::OwnerUsage DescribeOwner(const pb::QuotaRecord& quota, const Account& account, const pb::OwnerRecord& record) {
  pb::OwnerUsage usage;
  usage.set_kind(account.kind);
  usage.set_owner(account.owner);
  usage.set_bytes(std::max<int64_t>(record.bytes(), 0));
  usage.set_files(std::max<int64_t>(record.files(), 0));
  usage.set_exception(record.has_limits());
  pb::OwnerLimits& limits = *usage.mutable_limits();
  // The default limits don't apply to uid 0 and gid 0, because restore, mirror, cp -a and tar create each file as root
  // and only then change its owner.
  if (account.owner != 0) limits = RulesFor(quota, account.kind).defaults();
  limits.MergeFrom(record.limits());
  if (limits.max_bytes() == kNoLimit) limits.clear_max_bytes();
  if (limits.max_files() == kNoLimit) limits.clear_max_files();
  return usage;
}

Result<pb::OwnerUsage> ReadAccount(View& view, const Account& account) {
  const pb::QuotaRecord& quota = view.areas().QuotaOf(account.quota);
  if (!account.is_owner()) return DescribeQuota(quota);
  TRY_ASSIGN(const pb::OwnerRecord* record, view.GetBefore<pb::OwnerRecord>(account.key()));
  return DescribeOwner(quota, account, record ? *record : pb::OwnerRecord::default_instance());
}

Status ChangeOwner(View& view, const Account& account, FunctionRef<void(pb::OwnerRecord&)> change) {
  TRY_ASSIGN(const pb::OwnerRecord* old, view.Get<pb::OwnerRecord>(account.key()));
  pb::OwnerRecord* record =
      old ? view.Mutable<pb::OwnerRecord>(account.key()) : view.Put<pb::OwnerRecord>(account.key());
  change(*record);
  if (record->ByteSizeLong() == 0) view.Delete(account.key());
  return {};
}

uint64_t FreeBytes(const pb::OwnerUsage& usage) {
  return FreeOf(usage.limits().has_max_bytes(), usage.limits().max_bytes(), usage.bytes());
}

uint64_t FreeFiles(const pb::OwnerUsage& usage) {
  return FreeOf(usage.limits().has_max_files(), usage.limits().max_files(), usage.files());
}

}  // namespace shoal::meta
