// Manages the etcd cluster: one metaserver founds it, and the others join. Any thread; the calls block for seconds.
#pragma once

#include "common/base/result.h"
#include "metaserver/standby/etcd_client.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Fails, with a message that says which command to run, unless shoal-etcd is running for `directory`.
Status ExpectSupervisor(const EtcdDirectory& directory);

// Has shoal-etcd start a new single-member etcd for `first.primary`, replacing whatever ran in `directory`, and stores
// `first`, the first leadership record of an epoch. Returns that record with its revision.
Result<Record> FoundEtcd(const EtcdDirectory& directory, const Record& first);

// Takes one step towards making this metaserver's etcd a voting member of the etcd cluster to which the leadership
// record `known` belongs. An etcd that is new, from another cluster or without its data joins as a non-voting learner,
// replacing its old membership. Also removes the etcds of metaservers that are no longer in the record. Returns OK if
// the local etcd has a vote, else the reason. kStale means that it has data but does not work, though the others have a
// majority; with `replace` it then joins afresh.
Status TendEtcd(const EtcdDirectory& directory, Member self, const Record& known, bool replace = false);

// Repairs etcd's leadership record if `found`, which was read after `known`, is older. That happens if a majority of
// etcd was restored from old copies. Writes `known` repeatedly, up to a limit, until the revision has caught up.
// Returns the record that is stored then.
Result<Record> RestoreRecord(const EtcdClient& etcd, const Record& known, Record found);

}  // namespace shoal::meta::standby
