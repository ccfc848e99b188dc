// QuotaCredit: the share of each quota that this client may use without asking the metaserver.
#pragma once

#include <map>

#include "client/session/session.h"
#include "client/state/leases.h"

namespace shoal::client {

// Tracks credit: free quota that the metaserver has reserved for this client. A buffered write or an asynchronous
// operation spends credit before it is acknowledged, so the metaserver never has to refuse it later
// (metaserver/areas/credit.h). Which quota applies to an inode is cached under the inode's lease.
//
// Owner: Core; runs on the engine's event loop.
class QuotaCredit {
 public:
  struct Amount {
    uint64_t bytes = 0, files = 0;
  };

  // What is charged: a file that grows, or a directory that gets a new inode. `uid` and `gid` are those of the file or
  // of the new inode.
  struct Target {
    static Target OfNewIn(const Attr& directory, const Cred& cred);
    InodeId inode;
    uint32_t uid = 0, gid = 0;
  };

  QuotaCredit(Session& session, LeaseBook& leases) : session_(session), leases_(leases) {}

  // Returns whether `target` is known to have no quota, or enough of its quota is reserved for this client to cover
  // `amount`. If not, call Ask. Spend returns the same, and also deducts the amount from the reserve.
  bool Covers(Target target, Amount amount) const;
  bool Spend(Target target, Amount amount);
  // Returns true if it is known that no per-user or per-group limit applies to the inode.
  bool HasNoOwnerLimits(InodeId inode) const;
  // Returns true if it is known that both inodes count against the same quota, or that neither has one.
  bool IsSameQuota(InodeId a, InodeId b) const;
  // Asks the metaserver to reserve at least `amount` of the target's quota for this client. Other operations may spend
  // it first, so call Covers or Spend again afterwards. Errors: kQuota, and the metaserver's.
  Task<Status> Ask(Cred cred, Target target, Amount amount, bool optional = false);
  // Asks the metaserver in advance to reserve quota for creating inodes in the directory `target`. The metaserver
  // agrees only if it need not take back other reservations. Does nothing while an earlier AskAhead is in flight.
  Task<void> AskAhead(Cred cred, Target target);

  void Recalled(uint64_t epoch, bool quotas_changed);
  // Forgets all quota reserved for this client. Call it after a reconnection, because the metaserver may be a new one
  // that does not know of the reservations.
  void Reconnected();

 private:
  // Says what an amount of reserved quota may be spent on: inodes under `quota` that have this `owner`, or all inodes
  // under `quota` if `owner` is empty.
  struct Purse {
    uint64_t quota = 0;
    std::optional<std::pair<uint32_t, uint32_t>> owner{};  // user and group
    auto operator<=>(const Purse&) const = default;
  };
  Purse PurseFor(uint64_t quota, Target target) const;
  bool AnyQuota() const { return recalled_ || session_.has_quotas(); }

  Session& session_;
  LeaseBook& leases_;
  std::map<Purse, Amount> credit_;
  uint64_t epoch_ = 0, connections_ = 0;
  bool recalled_ = false, asking_ahead_ = false;
};

}  // namespace shoal::client
