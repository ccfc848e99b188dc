// QuotaCredit: the part of each quota that this client may use without asking.
#pragma once

#include <map>

#include "client/session/session.h"
#include "client/state/leases.h"

namespace shoal::client {

// Whatever is answered before the metaserver hears of it spends credit first, so the metaserver never has to refuse it
// (metaserver/areas/credit.h). Which quota counts an inode is cached under its lease. Owner: Core; lives on the
// engine's loop.
class QuotaCredit {
 public:
  // A plain value.
  struct Amount {
    uint64_t bytes = 0, files = 0;
  };

  // What grows: a file, or a directory by a new inode. `uid` and `gid` are those of the file or the new inode.
  struct Target {
    static Target OfNewIn(const Attr& directory, const Cred& cred);
    InodeId inode;
    uint32_t uid = 0, gid = 0;
  };

  QuotaCredit(Session& session, LeaseBook& leases) : session_(session), leases_(leases) {}

  // False: Ask first.
  bool Covers(Target target, Amount amount) const;
  bool Spend(Target target, Amount amount);
  // Whether it is known that no limit of a user or group applies to the inode.
  bool HasNoOwnerLimits(InodeId inode) const;
  // Whether it is known that no quota tells the two apart.
  bool IsSameQuota(InodeId a, InodeId b) const;
  // Others may spend what this brings, so look again afterwards. Errors: kQuota, the metaserver's.
  Task<Status> Ask(Cred cred, Target target, Amount amount, bool optional = false);
  // For the next inodes in this directory, if there is plenty. One request at a time.
  Task<void> AskAhead(Cred cred, Target target);

  void Recalled(uint64_t epoch, bool quotas_changed);
  // The metaserver may be another one, which knows of no credit.
  void Reconnected();

 private:
  // What a grant is good for. Without an owner: for all inodes in the quota.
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
