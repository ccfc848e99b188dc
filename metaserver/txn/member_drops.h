// MemberDrops: the chunkservers that may have pending orders to delete replicas that were excluded from chunks that
// still exist.
#pragma once

#include <map>

#include "common/base/ids.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// The chunkservers that may have pending orders to delete outdated replicas of chunks that still exist. Only these
// servers must process their orders before they serve again after reconnecting. Such orders are stored among possibly
// millions for deleted files, so the CommitRecord lists the servers (if at most 32) to save a search after a restart.
// The Applier adds servers, and the DropSender removes them. Part of the FileSystem.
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

  bool known = false;                      // if false, `servers` is incomplete, and any server may have such orders
  std::map<ServerId, uint64_t> servers{};  // for each server, the deletion orders written since it was added here
};

}  // namespace shoal::meta
