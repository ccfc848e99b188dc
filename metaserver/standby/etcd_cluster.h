// etcd's own cluster: founded by one member, and entered by the others. Any thread; the calls block for seconds.
#pragma once

#include "common/base/result.h"
#include "metaserver/standby/etcd_client.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// An error that says what to type, unless shoal-etcd runs for that directory.
Status ExpectSupervisor(const EtcdDirectory& directory);

// Has a new etcd started, alone in its cluster and in the place of whatever ran in the directory, and puts the first
// record of an epoch into it. Gives that with its revision. The etcd is that of `first.primary`.
Result<Record> FoundEtcd(const EtcdDirectory& directory, const Record& first);

// One step towards this member's etcd having a vote in the cluster of `known`'s epoch. An etcd that is new, of another
// epoch or without its data enters as a learner, in the place of the one before. Takes out the etcds of members that
// are no longer in the record. Ok: it has a vote; else why not yet. kStale: it has data and does not work, though the
// others have a majority; with `replace` it then enters anew.
Status TendEtcd(const EtcdDirectory& directory, Member self, const Record& known, bool replace = false);

// `found` is what that etcd has answered since `known` was known. An older record means that its majority was one of
// older copies: then `known` is put there until the revisions agree again. Gives the record that is there.
Result<Record> RestoreRecord(const EtcdClient& etcd, const Record& known, Record found);

}  // namespace shoal::meta::standby
