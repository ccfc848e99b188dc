#include "client/restore/revert_moves.h"

namespace shoal::api_internal {
namespace {

// Returns the nearest directory above `name` that exists in the live tree. Its quota is the one that will apply to the
// name: no move changes a directory's quotas, and a recreated directory gets its parent's.
InodeId NearestLiveAbove(const TreePlan& plan, const TreePlan::Name& name) {
  size_t at = name.directory;
  while (!plan.directories[at].live) at = plan.directories[at].directory;
  return plan.directories[at].live;
}

}  // namespace

Task<Result<bool>> DirectoryMoves::LearnFrom(const TreePlan& plan) {
  std::unordered_map<InodeId, const TreePlan::Name*> old_names;
  for (const TreePlan::Name& name : plan.names) {
    if (S_ISDIR(name.from.mode)) old_names[name.from_inode] = &name;
  }
  bool learned = false;
  for (const TreePlan::Name& now : plan.names) {
    const auto found = old_names.find(now.to_inode);
    if (found == old_names.end() || crossing_.contains(now.to_inode)) continue;
    const TreePlan::Name& then = *found->second;
    const bool paired = then.from_directory == now.to_directory;
    CO_TRY_ASSIGN(const InodeId left, co_await QuotaOver(NearestLiveAbove(plan, now)));
    CO_TRY_ASSIGN(const InodeId entered, co_await QuotaOver(NearestLiveAbove(plan, then)));
    if (left != entered) {
      crossing_.insert(now.to_inode);
      missed_.erase(now.to_inode);
      learned |= paired;
    } else if (!paired) {
      learned |= missed_.emplace(now.to_inode, now.to).second;
    }
  }
  co_return learned;
}

const client::Attr* DirectoryMoves::Missed(InodeId directory) const {
  const auto found = missed_.find(directory);
  return found == missed_.end() ? nullptr : &found->second;
}

// Returns the nearest directory at or above `directory` that has a quota, or a null id.
Task<Result<InodeId>> DirectoryMoves::QuotaOver(InodeId directory) {
  if (const auto known = quotas_.find(directory); known != quotas_.end()) co_return known->second;
  CO_TRY_ASSIGN(const pb::GetAreasResponse found, co_await AreasOver(shared_, directory));
  InodeId& nearest = quotas_[directory];
  for (const pb::AreaInfo& area : found.areas()) {
    if (!nearest && area.record().has_quota()) nearest = InodeId(area.inode());
  }
  co_return nearest;
}

}  // namespace shoal::api_internal
