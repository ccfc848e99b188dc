#include "metaserver/areas/credit.h"

#include <fmt/format.h>
#include <linux/capability.h>
#include <sys/stat.h>

#include <algorithm>

#include "common/base/limits.h"
#include "common/cluster/posix_rules.h"
#include "common/daemon/config.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/slices.h"

namespace shoal::meta {
namespace {

// The largest share of free quota (credit) that a client gets beyond what it asks for. Also the amount assumed for a
// client whose share is unknown.
constexpr uint64_t kCreditBytes = 1 << 30, kCreditFiles = 4096;
constexpr uint64_t kShareOfFree = 8;
// A client may close and then unlink a file, but report the close last. Until that report, the removed file still
// counts against its quota. So for this long after the unlink of an open file, a request over the quota is retried
// instead of refused.
constexpr Duration kCloseLag = 250ms;
constexpr Duration kIdleAfter = 3s;  // a client that writes commits at least once a second

uint64_t Less(uint64_t amount, uint64_t taken) { return amount - std::min(amount, taken); }
uint64_t Growth(int64_t change) { return static_cast<uint64_t>(std::max<int64_t>(change, 0)); }

// Returns whether the caller may exceed the quota of directory `area`. The request must ask for that (`overdraft`), and
// the caller's key must be one that may change the quota: if it is confined to a subtree, the directory must lie
// strictly below that subtree's root.
Result<bool> MayOverdraw(View& view, const pb::Caller& caller, InodeId area) {
  if (!caller.overdraft() || area.value == caller.root()) return false;
  return IsInRoot(view, caller, area);
}

// Returns the user and group to charge for growth. For a file, that is its owner. For a directory, it is the owner that
// a new file of the caller's would get there.
Ownership OwnerOfGrowth(const pb::Caller& caller, const pb::InodeRecord& inode) {
  const Ownership own{inode.mode(), inode.uid(), inode.gid()};
  if (!S_ISDIR(inode.mode())) return own;
  Ownership made{S_IFREG, caller.uid(), caller.gid()};
  InheritGroup(own, &made);
  return made;
}

}  // namespace

CreditLedger::CreditLedger(Background& background, Driver& driver, Sessions& sessions, ClientCalls& clients,
                           const AreaTable& areas, const HandIn& hand_in, Metrics& metrics)
    : background_(background),
      driver_(driver),
      sessions_(sessions),
      clients_(clients),
      areas_(areas),
      hand_in_(hand_in),
      refusals_(metrics.counter("shoal_metaserver_quota_refusals_total", "Requests that a quota refused")) {}

void CreditLedger::Register() {
  driver_.OnTask(pb::GET_CREDIT, this, &CreditLedger::GetCredit);
  sessions_.OnGone([this](SessionId id) { Forget(id); });
  // A restart forgets which shares of free quota the clients hold, and their buffered writes may have spent those.
  sessions_.OnLoaded([this](SessionId id) {
    if (!areas_.quotas().empty()) AssumeCredit(id);
  });
  sessions_.OnBack([this](SessionId id) {
    if (areas_.quotas().empty()) return;
    AssumeCredit(id);
    BeginRecall(id, false);
  });
}

// ---- limits ----

Result<CreditLedger::Amount> CreditLedger::Unpromised(View& view, const Account& account) const {
  TRY_ASSIGN(const pb::OwnerUsage usage, ReadAccount(view, account));
  Amount left{FreeBytes(usage), FreeFiles(usage)};
  for (const auto holders : {credit_.find(account), credit_.find(kAnyAccount)}) {
    if (holders == credit_.end()) continue;
    for (const auto& [id, held] : holders->second) left = {Less(left.bytes, held.bytes), Less(left.files, held.files)};
  }
  return left;
}

Status CreditLedger::MakeRoom(View& view, const Account& account, Amount needed) {
  TRY_ASSIGN(const Amount left, Unpromised(view, account));
  const Amount lacking{Less(needed.bytes, left.bytes), Less(needed.files, left.files)};
  if (lacking.bytes == 0 && lacking.files == 0) return {};
  TRY_ASSIGN(const pb::OwnerUsage usage, ReadAccount(view, account));
  const bool bytes_fit = needed.bytes <= FreeBytes(usage);
  if (bytes_fit && needed.files <= FreeFiles(usage))
    return view.Require([this, account, lacking] { return RecallHolders(account, lacking); });
  if (const auto orphaned = orphaned_.find(account.quota); orphaned != orphaned_.end()) {
    if (Now() < orphaned->second + kCloseLag && sessions_.orphans() > 0) return view.RetryAfter(10ms);
    orphaned_.erase(orphaned);
  }
  refusals_.Add();
  const std::string limit =
      bytes_fit ? fmt::format("{} files", usage.limits().max_files()) : FormatSize(usage.limits().max_bytes());
  const char* kind = account.kind == pb::OWNER_USER ? "user" : "group";
  return Fail(ErrorCode::kQuota, fmt::format("that would exceed the quota of {}{}: see 'shoal quota show'", limit,
                                             account.is_owner() ? fmt::format(" for {} {}", kind, account.owner) : ""));
}

// Some growth is allowed beyond a user's or group's limit, for example by root's chown. The shares of that limit that
// clients got earlier (credit) would then let that owner add still more, so recall them.
Status CreditLedger::RecallIfOverdrawn(View& view, const UsageChange& change, Amount needed) {
  const auto holders = change.account.is_owner() ? credit_.find(change.account) : credit_.end();
  if (holders == credit_.end()) return {};
  TRY_ASSIGN(const Amount left, Unpromised(view, change.account));
  if (needed.bytes <= left.bytes && needed.files <= left.files) return {};
  for (const auto& [id, held] : holders->second) {
    if (!recalls_.contains(id)) view.OnApplied([this, id](TxnId) { BeginRecall(id, false); });
  }
  return {};
}

Status CreditLedger::Charge(View& view, std::vector<UsageChange> changes) {
  if (changes.empty() || !view.actor()) return {};
  for (const UsageChange& change : changes) {
    const Amount needed{Growth(change.usage.bytes), Growth(change.usage.files)};
    if (change.unlinks || (needed.bytes == 0 && needed.files == 0)) continue;
    if (view.prepaid() || (change.chowns && IsCapable(*view.actor(), CAP_CHOWN))) {
      TRY(RecallIfOverdrawn(view, change, needed));
      continue;
    }
    TRY_ASSIGN(const bool allowed, MayOverdraw(view, *view.actor(), areas_.quotas().at(change.account.quota)));
    TRY(allowed ? RecallIfOverdrawn(view, change, needed) : MakeRoom(view, change.account, needed));
  }
  const SessionId payer = view.prepaid() ? view.session() : SessionId();
  view.OnApplied([this, payer, changes = std::move(changes)](TxnId) {
    if (const auto active = active_.find(payer); active != active_.end()) active->second = Now();
    for (const UsageChange& change : changes) {
      if (change.orphans) orphaned_[change.account.quota] = Now();
      // Deduct the growth from the client's prepaid share (credit) of the quota as a whole, but not from its share of a
      // user's or group's limit: the file may have changed its owner since the client spent that share.
      if (change.unlinks || change.account.is_owner()) continue;
      const auto holders = credit_.find(change.account);
      if (holders == credit_.end() || !holders->second.contains(payer)) continue;
      Amount& held = holders->second[payer];
      held = {Less(held.bytes, Growth(change.usage.bytes)), Less(held.files, Growth(change.usage.files))};
    }
  });
  return {};
}

// ---- grants ----

Result<std::vector<Account>> CreditLedger::AccountsFor(View& view, const pb::GetCreditRequest& request) const {
  const InodeId id(request.inode());
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  TRY_ASSIGN(const Quotas quotas, QuotasAt(view, id, *inode));
  const Ownership owner = OwnerOfGrowth(request.caller(), *inode);
  std::vector<Account> accounts;
  for (uint64_t quota : quotas) {
    accounts.push_back({quota});
    for (const Account& one : OwnersIn(quota, owner.uid, owner.gid)) {
      if (HasLimits(RulesFor(areas_.QuotaOf(quota), one.kind))) accounts.push_back(one);
    }
  }
  return accounts;
}

Task<Result<TxnId>> CreditLedger::GetCredit(CallInfo info, const pb::GetCreditRequest& request,
                                            pb::GetCreditResponse& response) {
  const SessionId session(request.caller().session());
  const Amount needed{std::min(request.bytes(), kMaxFileSize), std::min(request.files(), kCreditFiles)};
  std::optional<std::vector<Account>> asked_for;
  auto wait = [&](View& view) -> Status {
    view.ActFor(&request.caller());
    TRY_ASSIGN(const std::vector<Account> accounts, AccountsFor(view, request));
    if (!asked_for) asked_for = accounts;
    if (accounts.empty() || request.optional()) return {};
    if (recalls_.contains(session)) return view.Require([this, session] { return AwaitRecalls({session}); });
    for (const Account& account : accounts) {
      TRY(MakeRoom(view, account, needed));
    }
    return {};
  };
  CO_TRY(co_await driver_.Execute(wait, CommitLevel::kLogged, info.deadline));
  // Grant the share of quota (credit) in a second operation, after the first has waited for its commit. This keeps the
  // time between grant and response short, so a recall of that credit seldom overtakes the response. If nothing can be
  // granted by then, the client asks again.
  auto grant = [&](View& view) { return Grant(view, request, *asked_for, needed, &response); };
  co_return co_await driver_.Execute(grant, CommitLevel::kLogged, info.deadline);
}

Status CreditLedger::Grant(View& view, const pb::GetCreditRequest& request, const std::vector<Account>& asked_for,
                           Amount needed, pb::GetCreditResponse* response) {
  TRY_ASSIGN(std::vector<Account> accounts, AccountsFor(view, request));
  response->set_quota(accounts.empty() ? 0 : accounts.front().quota);
  response->set_for_owner(std::ranges::any_of(accounts, &Account::is_owner));
  Session* session = sessions_.Find(SessionId(request.caller().session()));
  if (!session || accounts.empty() || recalls_.contains(session->id)) return {};
  // Grant nothing if the quotas or owners to charge have changed while the request waited, as after a chown. The client
  // would book the grant against the former owner's limit.
  if (accounts != asked_for) return {};
  const Amount given = request.optional() ? Amount() : needed;
  // Grant more of the quota than was asked for, to save later requests. A client that needs no bytes is creating
  // inodes, so it gets extra files instead of extra bytes.
  Amount more{given.bytes ? kCreditBytes : 0, given.bytes ? 0 : kCreditFiles};
  for (const Account& account : accounts) {
    TRY_ASSIGN(const Amount left, Unpromised(view, account));
    if (needed.bytes > left.bytes || needed.files > left.files) return {};
    more.bytes = std::min(more.bytes, (left.bytes - given.bytes) / kShareOfFree);
    more.files = std::min(more.files, (left.files - given.files) / kShareOfFree);
  }
  const Amount all{given.bytes + more.bytes, given.files + more.files};
  response->set_bytes(all.bytes);
  response->set_files(all.files);
  response->set_epoch(epoch_);
  view.OnApplied([this, id = session->id, all, accounts = std::move(accounts)](TxnId) {
    active_[id] = Now();
    for (const Account& account : accounts) {
      Amount& held = credit_[account][id];
      held = {held.bytes + all.bytes, held.files + all.files};
    }
  });
  return {};
}

// ---- recalls ----

void CreditLedger::AssumeCredit(SessionId id) { credit_[kAnyAccount][id] = {kCreditBytes, kCreditFiles}; }

void CreditLedger::RecallIdle() {
  const SteadyTime idle_before = Now() - kIdleAfter;
  for (const auto& [id, since] : active_) {
    if (since < idle_before && !recalls_.contains(id)) BeginRecall(id, false);
  }
}

void CreditLedger::QuotaChanged(uint64_t quota) {
  for (const auto& [id, session] : sessions_.all()) {
    if (quota) {
      Amount& held = credit_[{quota}][id];
      held = {held.bytes + kCreditBytes, held.files + kCreditFiles};
    }
    BeginRecall(id, true);
  }
}

void CreditLedger::OwnerLimitsBegan() {
  for (const auto& [id, session] : sessions_.all()) {
    AssumeCredit(id);
    BeginRecall(id, true);
  }
}

Task<Status> CreditLedger::FlushClients(SteadyTime deadline) {
  std::vector<SessionId> ids;
  for (const auto& [id, session] : sessions_.all()) BeginRecall(ids.emplace_back(id), false);
  return AwaitRecalls(std::move(ids), deadline);
}

Task<Status> CreditLedger::RecallHolders(Account account, Amount lacking) {
  std::vector<SessionId> ids;
  for (const auto holders : {credit_.find(account), credit_.find(kAnyAccount)}) {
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
  co_await background_.loop().Yield();  // defer the recalls, since a session may be only half opened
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
    // Only a read-only client passes without having reconnected, and it has no changes to replay.
    if (const Session* session = sessions_.Find(id); session && !session->resumed) continue;
    // A client answers a recall even while it replays changes that a power cut has lost. Those add to the usage too.
    while (hand_in_.Awaits(id) && !background_.stopping()) co_await background_.WaitForChange();
  }
  recalls_.erase(id);
  Forget(id);
  background_.Changed();
}

void CreditLedger::Forget(SessionId id) {
  active_.erase(id);
  for (auto& [account, holders] : credit_) holders.erase(id);
  std::erase_if(credit_, [](const auto& entry) { return entry.second.empty(); });
}

}  // namespace shoal::meta
