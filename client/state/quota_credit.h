// QuotaCredit: the part of each quota that this client may use without asking.
#pragma once

#include <unordered_map>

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

  QuotaCredit(Session& session, LeaseBook& leases) : session_(session), leases_(leases) {}

  // `inode`: a file that grows, or the directory of a new inode. False: Ask first.
  bool Covers(InodeId inode, Amount amount) const;
  bool Spend(InodeId inode, Amount amount);
  // Whether it is known that no quota tells the two apart.
  bool IsSameQuota(InodeId a, InodeId b) const;
  // Others may spend what this brings, so look again afterwards. Errors: kQuota, the metaserver's.
  Task<Status> Ask(Cred cred, InodeId inode, Amount amount, bool optional = false);
  // For the next inodes in this directory, if there is plenty. One request at a time.
  Task<void> AskAhead(Cred cred, InodeId directory);

  void Recalled(uint64_t epoch, bool quotas_changed);
  // The metaserver may be another one, which knows of no credit.
  void Reconnected();

 private:
  bool AnyQuota() const { return recalled_ || session_.has_quotas(); }

  Session& session_;
  LeaseBook& leases_;
  std::unordered_map<uint64_t, Amount> credit_;  // by quota
  uint64_t epoch_ = 0, connections_ = 0;
  bool recalled_ = false, asking_ahead_ = false;
};

}  // namespace shoal::client
