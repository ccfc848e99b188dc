// CreditLedger: enforces quotas.
#pragma once

#include <map>
#include <unordered_map>

#include "metaserver/namespace/usage.h"
#include "metaserver/sessions/client_calls.h"

namespace shoal::meta {

class Mode;

// Clients answer creates and writes before the metaserver hears of them, and spend credit for that. Usage and credit
// together never pass a limit. Before anything is refused, the credit is recalled, so a refusal is exact.
//
// Credit is held in accounts. A grant must fit into each quota above the file, and where owners have limits, also into
// the accounts of the file's user and group. Such a grant is good only for that user and group.
//
// What a client holds is known only as an upper bound: in a quota's own account it falls as the client's changes
// arrive, and in all accounts it is zero after a recall. In memory only. Owner: AreaService; namespace thread. Errors:
// kQuota.
class CreditLedger {
 public:
  CreditLedger(Background& background, Driver& driver, Sessions& sessions, ClientCalls& clients, const AreaTable& areas,
               Mode& mode, Metrics& metrics);
  void Register();

  // The last part of every operation: refuses it if it passes a limit and is not prepaid.
  Status Charge(View& view, std::vector<UsageChange> changes);
  // A quota was made, changed or (0) removed: clients may have buffered anything there, until they have answered.
  void QuotaChanged(uint64_t quota);
  // Owners in some quota have their first limit, which the credit that clients hold knows nothing of.
  void OwnerLimitsBegan();
  // Ends when the usage of the quota includes all that clients had buffered.
  Task<Status> RecallAll(uint64_t quota) { return RecallHolders({quota}, {1, 1}); }
  // Ends when all clients have written out what they had; kTimeout at the deadline.
  Task<Status> FlushClients(SteadyTime deadline);

 private:
  // A plain value.
  struct Amount {
    uint64_t bytes = 0, files = 0;
  };
  // What is still to be sent to a client that is being asked.
  struct Recall {
    bool again = false, quotas_changed = false;
  };
  static constexpr Account kAnyAccount{};  // for credit of which it is not known where it will be spent

  Task<Result<TxnId>> GetCredit(CallInfo info, const pb::GetCreditRequest& request, pb::GetCreditResponse& response);
  // The accounts that a request draws on; those of the nearest quota come first.
  Result<std::vector<Account>> AccountsFor(View& view, const pb::GetCreditRequest& request) const;
  // Grants nothing if `needed` does not fit, or if the accounts are no longer those that the request had when it came.
  Status Grant(View& view, const pb::GetCreditRequest& request, const std::vector<Account>& asked_for, Amount needed,
               pb::GetCreditResponse* response);
  // What neither usage nor credit takes.
  Result<Amount> Unpromised(View& view, const Account& account) const;
  // Succeeds if `needed` fits. Else it waits for credit that may come back, or refuses.
  Status MakeRoom(View& view, const Account& account, Amount needed);
  // For growth that is not refused.
  Status RecallIfOverdrawn(View& view, const UsageChange& change, Amount needed);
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
  Mode& mode_;
  std::map<Account, std::unordered_map<SessionId, Amount>> credit_;
  std::unordered_map<SessionId, Recall> recalls_;
  std::vector<SessionId> starting_;                    // those of them that StartRecalls has yet to take
  std::unordered_map<uint64_t, SteadyTime> orphaned_;  // when a quota last got a removed file that was still open
  uint64_t epoch_ = 0;
  Counter& refusals_;
};

}  // namespace shoal::meta
