// CreditLedger: enforces quotas.
#pragma once

#include <map>
#include <unordered_map>

#include "metaserver/namespace/usage.h"
#include "metaserver/sessions/client_calls.h"

namespace shoal::meta {

class HandIn;

// Enforces quotas. Clients acknowledge creates and writes before the metaserver hears of them, and pay with *credit*: a
// share of the free quota that the metaserver has granted in advance. Credit is granted only if usage plus all credit
// then stays within the limits. Credit is recalled before a request is refused for lack of it, so a refusal is exact.
//
// Credit is booked per account: a whole quota, or one user or group in it. A grant must fit into each quota above the
// file. Where owners have limits, it must also fit into the accounts of the file's user and group, and is then valid
// only for that user and group.
//
// The ledger knows only an upper bound on a client's credit. For a whole quota, the bound falls as the client's changes
// arrive; for all accounts, it is zero after a recall. Kept in memory only. Owner: AreaService; runs on the namespace
// thread. A refusal is kQuota.
class CreditLedger {
 public:
  CreditLedger(Background& background, Driver& driver, Sessions& sessions, ClientCalls& clients, const AreaTable& areas,
               const HandIn& hand_in, Metrics& metrics);
  void Register();

  // Checks an operation's usage `changes` against the quotas. Refuses the operation if it exceeds a limit, with
  // exceptions such as growth that the client has paid with a share of the quota granted in advance (credit), a chown
  // by root, and a request that may overdraw (Caller.overdraft). Runs at the end of each operation that changes
  // something.
  Status Charge(View& view, std::vector<UsageChange> changes);
  // Tells all clients that the quotas have changed, and recalls the shares of free quota (credit) that they hold.
  // `quota` is the id of a new quota, or 0 if one was removed. Until a client answers, part of the new quota is
  // reserved for the writes that it may have buffered.
  void QuotaChanged(uint64_t quota);
  // Recalls the shares of free quota (credit) that all clients hold. Call it when a quota gets its first limit for
  // users or for groups, since those shares were granted without regard to that limit.
  void OwnerLimitsBegan();
  // Recalls the shares of `quota` that clients hold (credit), and waits until its usage includes all that they had
  // buffered.
  Task<Status> RecallAll(uint64_t quota) { return RecallHolders({quota}, {1, 1}); }
  // Recalls the credit of clients that have stopped spending it, so that nobody need wait for them if they fall silent.
  void RecallIdle();
  // Makes all clients flush their buffered changes, and waits for them. Fails with kTimeout at `deadline`.
  Task<Status> FlushClients(SteadyTime deadline);

 private:
  // An amount of quota or credit.
  struct Amount {
    uint64_t bytes = 0, files = 0;
  };
  // The state of recalling one client's share of free quota: whether another RECALL_CREDIT must be sent, and whether it
  // must say that the quotas have changed.
  struct Recall {
    bool again = false, quotas_changed = false;
  };
  // The key in `credit_` for prepaid quota (credit) that a client may hold in unknown accounts, as after a restart. It
  // counts against every quota, user and group.
  static constexpr Account kAnyAccount{};

  Task<Result<TxnId>> GetCredit(CallInfo info, const pb::GetCreditRequest& request, pb::GetCreditResponse& response);
  // Returns the quotas, and the users and groups with limits in them, that the requested credit (a share of free quota)
  // is charged to. Those of the nearest quota come first.
  Result<std::vector<Account>> AccountsFor(View& view, const pb::GetCreditRequest& request) const;
  // Grants the client a share of free quota (credit) in `response`. Grants none if `needed` does not fit, or if the
  // quotas and owners to charge are no longer `asked_for`, the ones that applied when the request arrived.
  Status Grant(View& view, const pb::GetCreditRequest& request, const std::vector<Account>& asked_for, Amount needed,
               pb::GetCreditResponse* response);
  // Returns what is left of the account's limits after its usage and the shares already granted to clients.
  Result<Amount> Unpromised(View& view, const Account& account) const;
  // Succeeds if `needed` fits within the limits of `account` (a quota, user or group). Otherwise makes the operation
  // wait until clients have returned their unspent shares of the quota, if that could free enough, or else refuses it.
  Status MakeRoom(View& view, const Account& account, Amount needed);
  // Handles growth that is allowed to exceed a limit. If it overdraws a user's or group's limit, recalls the shares of
  // that limit (credit) that clients hold.
  Status RecallIfOverdrawn(View& view, const UsageChange& change, Amount needed);
  // Reserves the largest usual share of free quota (credit) in every account for a client whose share is unknown, until
  // that client has answered a recall or its session has ended.
  void AssumeCredit(SessionId id);
  Task<Status> RecallHolders(Account account, Amount lacking);
  Task<Status> AwaitRecalls(std::vector<SessionId> ids, SteadyTime deadline = SteadyTime::max());
  void BeginRecall(SessionId id, bool quotas_changed);
  Task<void> StartRecalls();
  Task<void> RunRecall(SessionId id);
  void Forget(SessionId id);

  Background& background_;
  Driver& driver_;
  Sessions& sessions_;
  ClientCalls& clients_;
  const AreaTable& areas_;
  const HandIn& hand_in_;
  std::map<Account, std::unordered_map<SessionId, Amount>> credit_;
  std::unordered_map<SessionId, SteadyTime> active_;  // when each holder last got or spent credit
  std::unordered_map<SessionId, Recall> recalls_;
  std::vector<SessionId> starting_;  // sessions in `recalls_` whose recall StartRecalls has yet to start
  // Quota id -> when a file in that quota was last removed while still open.
  std::unordered_map<uint64_t, SteadyTime> orphaned_;
  uint64_t epoch_ = 0;
  Counter& refusals_;
};

}  // namespace shoal::meta
