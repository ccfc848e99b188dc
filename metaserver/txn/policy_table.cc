#include "metaserver/txn/policy_table.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/base/limits.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/scans.h"

namespace shoal::meta {

bool IsSamePolicy(const pb::PolicyRecord& a, const pb::PolicyRecord& b) {
  return a.k() == b.k() && a.m() == b.m() && a.after_ns() == b.after_ns() && a.hot() == b.hot() &&
         a.cold() == b.cold() && a.less_safe() == b.less_safe() && a.keep_small() == b.keep_small();
}

Task<Status> PolicyTable::Load(Store& store) {
  CO_TRY(co_await LoadKind<pb::ClusterRecord>(store, KeyKind::kCluster, this));
  CO_TRY(co_await LoadKind<pb::PolicyRecord>(store, KeyKind::kPolicy, this));
  CO_TRY(co_await LoadKind<pb::BalanceRecord>(store, KeyKind::kBalance, this));
  CO_TRY(co_await LoadKind<pb::ServerRecord>(store, KeyKind::kServer, this));
  co_return co_await LoadKind<pb::PolicyPause>(store, KeyKind::kPolicyPause, this);
}

void PolicyTable::Follow(const Key& key, const Message* record) {
  if (key.kind() == KeyKind::kPolicyPause) paused_ = record != nullptr;
  if (!record) return;
  if (key.kind() == KeyKind::kCluster)
    in_use_ = std::ranges::count(static_cast<const pb::ClusterRecord*>(record)->features(), kPoliciesFeature) > 0;
  if (key.kind() == KeyKind::kInode && key.number(0) == kRootInode.value)
    of_root_ = static_cast<const pb::InodeRecord*>(record)->policy();
  if (key.kind() == KeyKind::kBalance) {
    for (const auto& eviction : static_cast<const pb::BalanceRecord*>(record)->evictions())
      evicted_until_[eviction.storage_class()] = eviction.until_ns();
  }
  if (key.kind() == KeyKind::kServer) {
    const auto& server = *static_cast<const pb::ServerRecord*>(record);
    server_classes_[key.number(0)] = server.class_label().empty() ? server.storage_class() : server.class_label();
  }
  if (key.kind() != KeyKind::kPolicy) return;
  const auto& policy = *static_cast<const pb::PolicyRecord*>(record);
  records_.emplace(static_cast<uint32_t>(key.number(0)), policy);
  has_codes_ |= policy.k() != 0;
}

const pb::PolicyRecord& PolicyTable::Of(uint32_t number) const {
  const auto found = records_.find(number);
  return found == records_.end() ? pb::PolicyRecord::default_instance() : found->second;
}

uint32_t PolicyTable::NumberOf(const pb::InodeRecord& inode) const {
  const uint32_t number = inode.policy() == 0 && S_ISDIR(inode.mode()) ? of_root_ : inode.policy();
  return number == 0 || IsNone(Of(number)) ? 0 : number;
}

bool PolicyTable::IsKeptSmall(const pb::ChunkRecord& chunk) const {
  const uint64_t most = Of(chunk.policy()).keep_small();
  return most > 0 && chunk.index() == 0 && !chunk.has_coding() && chunk.has_blocks() &&
         chunk.blocks() <= (most + kBlockSize - 1) / kBlockSize;
}

int64_t PolicyTable::EvictedUntil(const std::string& storage_class) const {
  const auto found = evicted_until_.find(storage_class);
  return found == evicted_until_.end() ? 0 : found->second;
}

std::string_view PolicyTable::ClassOfServer(ServerId server) const {
  const auto found = server_classes_.find(server.value);
  return found == server_classes_.end() ? std::string_view() : found->second;
}

bool PolicyTable::IsEvicted(const pb::ChunkRecord& chunk, int64_t now_ns) const {
  const pb::PolicyRecord& policy = Of(chunk.policy());
  if (!HasTwoClasses(policy) || IsKeptSmall(chunk)) return false;
  const auto is_cold = [&](const pb::ReplicaRecord& one) {
    return ClassOfServer(ServerId(one.server())) == policy.cold();
  };
  if (policy.keep_small() > 0 && std::ranges::any_of(chunk.replicas(), is_cold)) return true;
  return LastWriteOf(chunk) <= std::min(EvictedUntil(policy.hot()), now_ns - kYoungestEvicted.count());
}

bool PolicyTable::IsCold(const pb::ChunkRecord& chunk, int64_t now_ns) const {
  if (chunk.has_coding()) return true;
  if (chunk.policy() == 0 || IsKeptSmall(chunk)) return false;
  const int64_t changed = LastWriteOf(chunk);
  const int64_t after = Of(chunk.policy()).after_ns();
  return changed == kDeclaredCold || after == 0 || changed <= now_ns - after;
}

const std::string& PolicyTable::ClassOf(const pb::ChunkRecord& chunk, int64_t now_ns) const {
  const pb::PolicyRecord& policy = Of(chunk.policy());
  return IsCold(chunk, now_ns) || IsEvicted(chunk, now_ns) ? policy.cold() : policy.hot();
}

}  // namespace shoal::meta
