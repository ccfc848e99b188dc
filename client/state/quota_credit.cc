#include "client/state/quota_credit.h"

#include "common/cluster/posix_rules.h"
#include "common/proto/areas.pb.h"

namespace shoal::client {

QuotaCredit::Target QuotaCredit::Target::OfNewIn(const Attr& directory, const Cred& cred) {
  Ownership made{S_IFREG, cred.uid, cred.gid};
  InheritGroup({directory.mode, directory.uid, directory.gid}, &made);
  return {directory.inode, made.uid, made.gid};
}

// Returns the key in credit_ of the reservation to spend on `target`: the one for the target's user and group if it
// exists, else the one for the whole quota. Once the metaserver reserves per owner, it no longer refills the latter.
QuotaCredit::Purse QuotaCredit::PurseFor(uint64_t quota, Target target) const {
  const Purse own{quota, std::pair(target.uid, target.gid)};
  return credit_.contains(own) ? own : Purse{quota};
}

bool QuotaCredit::HasNoOwnerLimits(InodeId inode) const {
  const std::optional<uint64_t> quota = AnyQuota() ? leases_.QuotaOf(inode) : 0;
  return quota && (*quota == 0 || credit_.contains({*quota}));
}

bool QuotaCredit::Covers(Target target, Amount amount) const {
  if (!AnyQuota() || (amount.bytes == 0 && amount.files == 0)) return true;
  const std::optional<uint64_t> quota = leases_.QuotaOf(target.inode);
  if (!quota || *quota == 0) return quota.has_value();
  const auto left = credit_.find(PurseFor(*quota, target));
  return left != credit_.end() && left->second.bytes >= amount.bytes && left->second.files >= amount.files;
}

bool QuotaCredit::Spend(Target target, Amount amount) {
  if (!Covers(target, amount)) return false;
  if (credit_.empty()) return true;
  if (const auto left = credit_.find(PurseFor(leases_.QuotaOf(target.inode).value_or(0), target));
      left != credit_.end()) {
    left->second.bytes -= amount.bytes;
    left->second.files -= amount.files;
  }
  return true;
}

bool QuotaCredit::IsSameQuota(InodeId a, InodeId b) const {
  return !AnyQuota() || a == b || (leases_.QuotaOf(a) && leases_.QuotaOf(a) == leases_.QuotaOf(b));
}

Task<Status> QuotaCredit::Ask(Cred cred, Target target, Amount amount, bool optional) {
  const InodeId inode = target.inode;
  pb::GetCreditRequest request;
  request.set_inode(inode.value);
  request.set_bytes(amount.bytes);
  request.set_files(amount.files);
  request.set_optional(optional);
  const uint64_t since = leases_.Now(), connections = connections_;
  CO_TRY_ASSIGN(const pb::GetCreditResponse given,
                co_await session_.Call<pb::GetCreditResponse>(pb::GET_CREDIT, request, cred, CallKind::kRead));
  leases_.LearnQuota(inode, given.quota(), since);
  if (given.quota() == 0 || connections != connections_ || given.epoch() < epoch_) co_return Status();
  const Purse own{given.quota(), std::pair(target.uid, target.gid)};
  // If the metaserver no longer reserves per owner, drop this owner's reservation, which PurseFor would prefer.
  if (!given.for_owner()) credit_.erase(own);
  Amount& left = credit_[given.for_owner() ? own : Purse{given.quota()}];
  left.bytes += given.bytes();
  left.files += given.files();
  co_return Status();
}

Task<void> QuotaCredit::AskAhead(Cred cred, Target target) {
  if (std::exchange(asking_ahead_, true)) co_return;
  const Amount one{.files = 1};
  (void)co_await Ask(std::move(cred), target, one, true);
  asking_ahead_ = false;
}

void QuotaCredit::Recalled(uint64_t epoch, bool quotas_changed) {
  // recalled_ makes this client assume that quotas exist. So don't set it for a recall that only asks for a flush.
  recalled_ |= quotas_changed;
  epoch_ = std::max(epoch_, epoch);
  credit_.clear();
  if (quotas_changed) leases_.ForgetQuotas();
}

void QuotaCredit::Reconnected() {
  if (AnyQuota()) leases_.ForgetQuotas();
  ++connections_;
  epoch_ = 0;
  credit_.clear();
}

}  // namespace shoal::client
