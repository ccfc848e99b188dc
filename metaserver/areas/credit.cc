#include "metaserver/areas/credit.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/limits.h"
#include "common/daemon/config.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/quota_limits.h"
#include "metaserver/sessions/slices.h"

namespace shoal::meta {
namespace {

// The most that a client gets beyond its need, and a guess at what one has buffered whose credit is not known.
constexpr uint64_t kCreditBytes = 1 << 30, kCreditFiles = 4096;
constexpr uint64_t kShareOfFree = 8;
// A close is reported later than an unlink that follows it.
constexpr Duration kCloseLag = 250ms;

uint64_t Less(uint64_t amount, uint64_t taken) { return amount - std::min(amount, taken); }
uint64_t Growth(int64_t change) { return static_cast<uint64_t>(std::max<int64_t>(change, 0)); }

// Only a quota that the caller's key could raise.
Result<bool> MayOverdraw(View& view, const pb::Caller& caller, InodeId area) {
  if (!caller.overdraft() || area.value == caller.root()) return false;
  return IsInRoot(view, caller, area);
}

}  // namespace

CreditLedger::CreditLedger(Background& background, Driver& driver, Sessions& sessions, ClientCalls& clients,
                           const AreaTable& areas, Metrics& metrics)
    : background_(background),
      driver_(driver),
      sessions_(sessions),
      clients_(clients),
      areas_(areas),
      refusals_(metrics.counter("shoal_metaserver_quota_refusals_total", "Requests that a quota refused")) {}

void CreditLedger::Register() {
  driver_.OnTask(pb::GET_CREDIT, this, &CreditLedger::GetCredit);
  sessions_.OnGone([this](SessionId id) { Forget(id); });
  sessions_.OnBack([this](SessionId id) {
    if (areas_.quotas().empty()) return;
    credit_[kAnyQuota][id] = {kCreditBytes, kCreditFiles};
    BeginRecall(id, false);
  });
}

// ---- limits ----

CreditLedger::Amount CreditLedger::Unpromised(uint64_t quota) const {
  Amount left{FreeBytes(areas_.QuotaOf(quota)), FreeFiles(areas_.QuotaOf(quota))};
  for (const auto holders : {credit_.find(quota), credit_.find(kAnyQuota)}) {
    if (holders == credit_.end()) continue;
    for (const auto& [id, held] : holders->second) left = {Less(left.bytes, held.bytes), Less(left.files, held.files)};
  }
  return left;
}

bool CreditLedger::Fits(uint64_t quota, Amount needed) const {
  const Amount left = Unpromised(quota);
  return needed.bytes <= left.bytes && needed.files <= left.files;
}

Status CreditLedger::MakeRoom(View& view, uint64_t quota, Amount needed) {
  const pb::QuotaRecord& record = areas_.QuotaOf(quota);
  const bool bytes_fit = needed.bytes <= FreeBytes(record);
  if (bytes_fit && needed.files <= FreeFiles(record)) {
    const Amount left = Unpromised(quota), lacking{Less(needed.bytes, left.bytes), Less(needed.files, left.files)};
    return view.Require([this, quota, lacking] { return RecallHolders(quota, lacking); });
  }
  if (const auto orphaned = orphaned_.find(quota); orphaned != orphaned_.end()) {
    if (Now() < orphaned->second + kCloseLag && sessions_.orphans() > 0) return view.RetryAfter(10ms);
    orphaned_.erase(orphaned);
  }
  refusals_.Add();
  const Session* session = sessions_.Find(SessionId(view.actor()->session()));
  const std::string limit = bytes_fit ? fmt::format("{} files", record.max_files()) : FormatSize(record.max_bytes());
  return Fail(session && !session->knows_areas ? ErrorCode::kNoSpace : ErrorCode::kQuota,
              fmt::format("that would exceed the quota of {}: see 'shoal quota show'", limit));
}

Status CreditLedger::Charge(View& view, std::vector<UsageChange> changes) {
  if (changes.empty() || !view.actor()) return {};
  for (const UsageChange& change : changes) {
    const Amount needed{Growth(change.usage.bytes), Growth(change.usage.files)};
    if (view.prepaid() || change.unlinks || Fits(change.quota, needed)) continue;
    TRY_ASSIGN(const bool allowed, MayOverdraw(view, *view.actor(), areas_.quotas().at(change.quota)));
    if (!allowed) return MakeRoom(view, change.quota, needed);
  }
  const SessionId payer = view.prepaid() ? view.session() : SessionId();
  view.OnApplied([this, payer, changes = std::move(changes)](TxnId) {
    for (const UsageChange& change : changes) {
      if (change.orphans) orphaned_[change.quota] = Now();
      const auto holders = credit_.find(change.quota);
      if (change.unlinks || holders == credit_.end() || !holders->second.contains(payer)) continue;
      Amount& held = holders->second[payer];
      held = {Less(held.bytes, Growth(change.usage.bytes)), Less(held.files, Growth(change.usage.files))};
    }
  });
  return {};
}

// ---- grants ----

Task<Result<TxnId>> CreditLedger::GetCredit(CallInfo info, const pb::GetCreditRequest& request,
                                            pb::GetCreditResponse& response) {
  const SessionId session(request.caller().session());
  const InodeId id(request.inode());
  const Amount needed{std::min(request.bytes(), kMaxFileSize), std::min(request.files(), kCreditFiles)};
  Quotas quotas;
  auto wait = [&](View& view) -> Status {
    view.ActFor(&request.caller());
    TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
    TRY_ASSIGN(quotas, QuotasAt(view, id, *inode));
    response.set_quota(quotas.empty() ? 0 : quotas.front());
    if (quotas.empty() || request.optional()) return {};
    if (recalls_.contains(session)) return view.Require([this, session] { return AwaitRecalls({session}); });
    for (uint64_t quota : quotas) {
      if (!Fits(quota, needed)) return MakeRoom(view, quota, needed);
    }
    return {};
  };
  CO_TRY_ASSIGN(const TxnId seen, co_await driver_.Execute(wait, CommitLevel::kLogged, info.deadline));
  // Only now, so that no recall overtakes the answer. If it has nothing, the client asks again.
  auto fits = [&](uint64_t quota) { return areas_.quotas().contains(quota) && Fits(quota, needed); };
  if (sessions_.Find(session) && !recalls_.contains(session) && std::ranges::all_of(quotas, fits))
    Grant(session, quotas, request.optional() ? Amount() : needed, &response);
  co_return seen;
}

void CreditLedger::Grant(SessionId session, const Quotas& quotas, Amount needed, pb::GetCreditResponse* response) {
  // Who needs no bytes is making inodes.
  Amount more{needed.bytes ? kCreditBytes : 0, needed.bytes ? 0 : kCreditFiles};
  for (uint64_t quota : quotas) {
    const Amount left = Unpromised(quota);
    more.bytes = std::min(more.bytes, (left.bytes - needed.bytes) / kShareOfFree);
    more.files = std::min(more.files, (left.files - needed.files) / kShareOfFree);
  }
  response->set_bytes(needed.bytes + more.bytes);
  response->set_files(needed.files + more.files);
  response->set_epoch(epoch_);
  for (uint64_t quota : quotas) {
    Amount& held = credit_[quota][session];
    held = {held.bytes + response->bytes(), held.files + response->files()};
  }
}

// ---- recalls ----

void CreditLedger::QuotaChanged(uint64_t quota) {
  for (const auto& [id, session] : sessions_.all()) {
    if (quota) {
      Amount& held = credit_[quota][id];
      held = {held.bytes + kCreditBytes, held.files + kCreditFiles};
    }
    BeginRecall(id, true);
  }
}

Task<Status> CreditLedger::FlushClients(SteadyTime deadline) {
  std::vector<SessionId> ids;
  for (const auto& [id, session] : sessions_.all()) BeginRecall(ids.emplace_back(id), false);
  return AwaitRecalls(std::move(ids), deadline);
}

Task<Status> CreditLedger::RecallHolders(uint64_t quota, Amount lacking) {
  std::vector<SessionId> ids;
  for (const auto holders : {credit_.find(quota), credit_.find(kAnyQuota)}) {
    if (holders == credit_.end()) continue;
    for (const auto& [id, held] : holders->second) {
      if ((lacking.bytes && held.bytes) || (lacking.files && held.files)) ids.push_back(id);
    }
  }
  for (SessionId id : ids) {
    if (!recalls_.contains(id)) BeginRecall(id, false);
  }
  return AwaitRecalls(std::move(ids));
}

Task<Status> CreditLedger::AwaitRecalls(std::vector<SessionId> ids, SteadyTime deadline) {
  while (!background_.stopping()) {
    while (!ids.empty() && !recalls_.contains(ids.back())) ids.pop_back();
    if (ids.empty()) co_return Status();
    if (Now() >= deadline) co_return Fail(ErrorCode::kTimeout, "some clients have not written out their data");
    co_await background_.WaitForChange();
  }
  co_return Fail(ErrorCode::kNotReady, "the metaserver is stopping");
}

void CreditLedger::BeginRecall(SessionId id, bool quotas_changed) {
  if (background_.stopping()) return;
  const auto [recall, fresh] = recalls_.try_emplace(id);
  recall->second.again = true;
  recall->second.quotas_changed |= quotas_changed;
  if (!fresh) return;
  starting_.push_back(id);
  if (starting_.size() == 1) background_.Spawn(StartRecalls());
}

Task<void> CreditLedger::StartRecalls() {
  co_await background_.loop().Yield();  // a session may be in the middle of being opened
  const auto start = [this](SessionId id) { background_.Spawn(RunRecall(id)); };
  background_.Spawn(InSlices<SessionId>(background_.loop(), std::exchange(starting_, {}), start));
}

Task<void> CreditLedger::RunRecall(SessionId id) {
  while (recalls_[id].again) {
    pb::RecallCreditRequest request;
    request.set_epoch(++epoch_);
    request.set_quotas_changed(std::exchange(recalls_[id], {}).quotas_changed);
    const Status returned = co_await clients_.WriteOut(id, pb::RECALL_CREDIT, &request, SteadyTime::max());
    if (!returned) co_return;  // the metaserver is stopping
  }
  recalls_.erase(id);
  Forget(id);
  background_.Changed();
}

void CreditLedger::Forget(SessionId id) {
  for (auto& [quota, holders] : credit_) holders.erase(id);
  std::erase_if(credit_, [](const auto& entry) { return entry.second.empty(); });
}

}  // namespace shoal::meta
