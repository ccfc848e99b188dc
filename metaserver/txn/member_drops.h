// MemberDrops: which servers may have orders to drop replicas that were left out of their chunks.
#pragma once

#include <map>

#include "common/base/ids.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// Only those servers must wait for their orders when they return. The orders lie among those for the replicas of
// deleted files, which may be millions, so the servers are named in every CommitRecord. The Applier adds servers, and
// the DropSender removes them. Part of the FileSystem.
struct MemberDrops {
  static MemberDrops Of(const pb::CommitRecord& last) {
    MemberDrops drops{.known = last.has_dropping_members()};
    for (const uint32_t id : last.dropping_members().ids()) drops.servers[ServerId(id)] = 0;
    return drops;
  }
  void WriteTo(pb::CommitRecord* record) const {
    constexpr size_t kMostNamed = 32;
    if (!known || servers.size() > kMostNamed) return;
    pb::CommitRecord::Servers* named = record->mutable_dropping_members();
    for (const auto& [id, orders] : servers) named->add_ids(id.value);
  }
  void Follow(const RecordChange& change) {
    if (change.key.kind() == KeyKind::kDrop && change.record &&
        static_cast<const pb::DropRecord&>(*change.record).was_member())
      ++servers[ServerId(static_cast<uint32_t>(change.key.number(0)))];
  }
  bool MayHave(ServerId server) const { return !known || servers.contains(server); }
  uint64_t OrderedFor(ServerId server) const { return servers.contains(server) ? servers.at(server) : 0; }

  bool known = false;                      // else any server may
  std::map<ServerId, uint64_t> servers{};  // with the number of orders that were written since they were added
};

}  // namespace shoal::meta
