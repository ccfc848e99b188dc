// How a data directory becomes that of one of several metaservers. On a plain thread; the calls block for seconds, and
// leave a member file when they succeed.
#pragma once

#include <string>

#include "common/rpc/rpc.h"
#include "metaserver/db/options.h"

namespace shoal::pb {
class BackupSettings;
class MemberFile;
}  // namespace shoal::pb

namespace shoal::meta::standby {

// Where a metaserver is found. Plain values.
struct Whereabouts {
  uint16_t port = 0;       // that it listens on
  std::string local_host;  // by which somebody has reached it, or has seen it
};

// As a member tells them to the others; empty without a directory. Any thread.
pb::BackupSettings BackupSettingsOf(const MetaServerOptions& options);

// The first member, of a metaserver that has none: founds etcd's cluster.
Status BecomeFirst(const MetaServerOptions& options, const RpcContext& context, const Whereabouts& where);

// The same member as `before`, alone in sync in a new epoch with a new etcd. The others come back to it by themselves.
Status BecomeOnly(const MetaServerOptions& options, pb::MemberFile before);

// A new member, in an empty directory: has itself put into the record by the primary that options.join leads to.
Status BecomeStandby(EventLoop& loop, RpcContext& context, const MetaServerOptions& options, uint16_t port);

}  // namespace shoal::meta::standby
