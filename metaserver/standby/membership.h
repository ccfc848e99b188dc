// Makes a metaserver's data directory a member of a group with standbys. The Become functions block for seconds, so
// they must not run on an event loop. On success they leave a member file.
#pragma once

#include <string>

#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"

namespace shoal::pb {
class BackupSettings;
class MemberFile;
}  // namespace shoal::pb

namespace shoal::meta::standby {

// What is known of this metaserver's own network address.
struct Whereabouts {
  uint16_t port = 0;       // the port that this metaserver listens on
  std::string local_host;  // the local address of one of its connections with a peer
};

// Returns the backup settings that this metaserver reports to the others; empty if it has no backup directory. Any
// thread.
pb::BackupSettings BackupSettingsOf(const MetaServerOptions& options);

// Makes a metaserver without standbys the first member of a new group, and founds the etcd cluster.
Status BecomeFirst(const MetaServerOptions& options, const RpcContext& context, const Whereabouts& where);

// Forces this metaserver, whose member file is `before`, to be the primary and only in-sync member, and founds a new
// etcd cluster for that. The other members rejoin it by themselves.
Status BecomeOnly(const MetaServerOptions& options, pb::MemberFile before);

// Makes an empty data directory a new standby: asks the primary, found through options.join, to add it to the group.
Status BecomeStandby(EventLoop& loop, RpcContext& context, const MetaServerOptions& options, uint16_t port);

}  // namespace shoal::meta::standby
