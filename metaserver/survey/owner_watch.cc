#include "metaserver/survey/owner_watch.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "common/report/areas.h"
#include "metaserver/db/scans.h"
#include "metaserver/namespace/owners.h"

namespace shoal::meta {
namespace {

// Per quota, show up to this many owners that are near a limit, and as many of the largest other users.
const ptrdiff_t kOwnersShown = TestCap<ptrdiff_t>(5);
constexpr int kRestPerScan = 50;

void KeepNotable(std::vector<pb::OwnerUsage>* owners) {
  std::ranges::stable_sort(*owners, std::greater(), OwnerFill);
  const ptrdiff_t near = std::min(std::ranges::count_if(*owners, IsOwnerNear), kOwnersShown);
  auto groups = std::ranges::stable_partition(owners->begin() + near, owners->end(),
                                              [](const auto& one) { return one.kind() == pb::OWNER_USER; });
  owners->erase(groups.begin(), groups.end());
  std::ranges::stable_sort(owners->begin() + near, owners->end(), std::greater(), &pb::OwnerUsage::bytes);
  owners->resize(std::min(std::ssize(*owners), near + kOwnersShown));
}

}  // namespace

Task<void> OwnerWatch::Refresh() {
  const SteadyTime began = Now();
  if (areas_.ended_owner_quotas() == 0 || began < next_) co_return;
  std::map<uint64_t, std::vector<pb::OwnerUsage>> found;
  auto note = [&](const ScannedRecord& scanned) -> Status {
    const Account account = Account::Of(scanned.key);
    if (!areas_.quotas().contains(account.quota) || areas_.QuotaOf(account.quota).owners().counting()) return {};
    TRY_ASSIGN(const auto record, ParseScanned<pb::OwnerRecord>(scanned));
    std::vector<pb::OwnerUsage>& owners = found[account.quota];
    owners.push_back(DescribeOwner(areas_.QuotaOf(account.quota), account, record));
    if (std::ssize(owners) > 8 * kOwnersShown) KeepNotable(&owners);
    return {};
  };
  const Status read = co_await ScanAll(store_, KeyKind::kOwner, note);
  if (!read) co_return;  // keep the old results; damaged metadata is reported elsewhere
  for (auto& [quota, owners] : found) {
    KeepNotable(&owners);
    std::ranges::stable_sort(owners, std::greater(), &pb::OwnerUsage::bytes);
  }
  notable_ = std::move(found);
  next_ = Now() + std::min<Duration>(kRestPerScan * (Now() - began), 60s);
}

void OwnerWatch::Fill(pb::AreaInfo* area) const {
  const auto found = notable_.find(area->record().quota().id());
  if (found != notable_.end()) area->mutable_owners()->Assign(found->second.begin(), found->second.end());
}

}  // namespace shoal::meta
