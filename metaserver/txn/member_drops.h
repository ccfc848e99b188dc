// MemberDrops: the chunkservers that may still have to delete outdated replicas of existing chunks.
#pragma once

#include <map>

#include "common/base/ids.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/store.h"

namespace shoal::meta {

// The chunkservers that may still have to delete outdated replicas of existing chunks. After reconnecting, such a
// server must carry out those deletions before it serves again; other servers need not wait.
//
// The deletion orders are stored among possibly millions for deleted files. To avoid searching them after a restart,
// each CommitRecord lists these servers, if there are at most 32. The Applier adds servers, and the DropSender removes
// them. Part of the FileSystem.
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

  bool known = false;  // if false, `servers` is incomplete, so any server may have outdated replicas to delete
  // For each server, the number of deletion orders written for it since it was added to this map.
  std::map<ServerId, uint64_t> servers{};
};

}  // namespace shoal::meta
