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

// Takes one step towards making this metaserver's etcd a voting member of the etcd cluster that stores the leadership
// record `known`. An etcd that is new, is from another cluster or has lost its data first joins without a vote, and its
// old membership is removed. Also removes the etcds of metaservers that are no longer in the record.
// Returns OK if the local etcd has a vote, else the reason why not. Fails with kStale if it has data but does not work,
// although the others have a majority. If `replace` is set, such an etcd joins afresh instead.
Status TendEtcd(const EtcdDirectory& directory, Member self, const Record& known, bool replace = false);

// Repairs etcd's leadership record if it has gone back in time: `found` was read after `known`, but is older. That
// happens if most etcd members were restored from old copies. Writes `known` repeatedly, up to a limit, until etcd's
// revision number has caught up. Returns the record that is stored then.
Result<Record> RestoreRecord(const EtcdClient& etcd, const Record& known, Record found);

}  // namespace shoal::meta::standby
