// PlanFiles: chooses which live inodes a revert keeps, so that exactly the names that were hard links of each other in
// the snapshot are so again.
#include <unordered_map>

#include "client/restore/revert_plan.h"

namespace shoal::api_internal {
namespace {

// Chooses the live inode, if any, to keep for each reverted file. The plan lists all of a changed file's names within
// the tree, so a higher link count means that it has names outside.
class LinkPlanner {
 public:
  LinkPlanner(Shared& shared, TreePlan& plan);
  Task<Status> KeepItself(TreePlan::File& file);
  Task<Status> KeepAnEqual(TreePlan::File& file);

 private:
  // An inode of the tree's current state.
  struct Present {
    size_t name = 0;  // the index in plan_.names of one of its names
    bool kept = false;
  };

  bool HadNamesOutside(const TreePlan::File& file) const {
    return plan_.names[file.names[0]].from.nlink > file.names.size();
  }

  Shared& shared_;
  TreePlan& plan_;
  std::unordered_map<InodeId, Present> present_;
};

LinkPlanner::LinkPlanner(Shared& shared, TreePlan& plan) : shared_(shared), plan_(plan) {
  std::unordered_map<InodeId, size_t> linked;
  for (size_t i = 0; i < plan.names.size(); ++i) {
    TreePlan::Name& name = plan.names[i];
    if (name.stays) continue;
    if (name.to_inode) present_.try_emplace(name.to_inode, Present{.name = i});
    if (!name.from_inode || S_ISDIR(name.from.mode)) continue;
    name.file = plan.files.size();
    if (name.from.nlink > 1) name.file = linked.try_emplace(name.from_inode, name.file).first->second;
    if (name.file == plan.files.size()) plan.files.emplace_back();
    plan.files[name.file].names.push_back(i);
    plan.files[name.file].original = name.from_inode;
  }
}

Task<Status> LinkPlanner::KeepItself(TreePlan::File& file) {
  const TreePlan::Name& then = plan_.names[file.names[0]];
  const auto found = present_.find(then.from_inode);
  if (found == present_.end()) co_return Status{};
  Present& present = found->second;
  file.present_as = present.name;
  const TreePlan::Name& now = plan_.names[present.name];
  Result<InodeDiff> differs = now.differs;
  if (now.from_inode != now.to_inode) differs = co_await CompareInodes(shared_, then.from, now.to);
  if (!differs && IsGone(differs.error())) co_return Status{};
  if (!differs) co_return FailAt(now.path.Text(), differs.error());
  // If the content differs, don't keep the inode: it is replaced by a clone of the old version. That splits it from
  // hard links outside the tree, but rewriting in place could overwrite somebody's write, or stop halfway.
  if (differs->content) co_return Status{};
  present.kept = true;
  file.kept = then.from_inode;
  file.repair = differs->attributes;
  co_return Status{};
}

Task<Status> LinkPlanner::KeepAnEqual(TreePlan::File& file) {
  if (file.kept) co_return Status{};
  // If one of the file's names already holds an equal file, such as a clone made by an earlier restore, reuse that
  // inode.
  for (size_t index : file.names) {
    const TreePlan::Name& name = plan_.names[index];
    if (!name.SameType() || name.differs) continue;
    Present& present = present_.at(name.to_inode);
    if (present.kept) continue;
    present.kept = true;
    file.kept = name.to_inode;
    co_return Status{};
  }
  // Otherwise link to the original inode, if it survives only outside the tree and is unchanged.
  const TreePlan::Name& then = plan_.names[file.names[0]];
  if (!HadNamesOutside(file) || present_.contains(then.from_inode)) co_return Status{};
  const Result<client::Attr> now = co_await shared_.engine->GetAttr(shared_.cred, then.from_inode);
  if (!now && EndsTreeWork(now.error())) co_return Fail(now.error());
  if (!now || now->nlink == 0) co_return Status{};
  CO_TRY_ASSIGN(const InodeDiff differs, co_await CompareInodes(shared_, then.from, *now));
  if (!differs) file.kept = then.from_inode;
  co_return Status{};
}

}  // namespace

Task<Status> PlanFiles(Shared& shared, const Work& work, TreePlan& plan) {
  LinkPlanner planner(shared, plan);
  const size_t count = plan.files.size();
  CO_TRY(co_await InParallel(shared, work, count, [&](size_t i) { return planner.KeepItself(plan.files[i]); }));
  co_return co_await InParallel(shared, work, count, [&](size_t i) { return planner.KeepAnEqual(plan.files[i]); });
}

}  // namespace shoal::api_internal
