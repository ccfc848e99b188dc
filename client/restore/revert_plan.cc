#include "client/restore/revert_plan.h"

#include <unordered_map>

#include "client/restore/revert_moves.h"
#include "client/restore/snapshots.h"

namespace shoal::api_internal {
namespace {

using client::Attr;

// Compares a snapshot's tree with a later state. Directories are paired by inode where possible, so that a renamed one
// is moved back with its settings and with other users' changes in it. A directory that seems added or removed may
// really have been renamed, so reading its entries is put off while its other name may still be found.
class DifferenceFinder {
 public:
  DifferenceFinder(Shared& shared, const Work& work, const RevertSource& source, const DirectoryMoves& moves,
                   TreePlan& plan)
      : shared_(shared), work_(work), source_(source), moves_(moves), plan_(plan), diff_(shared, work) {}
  Task<Status> Run(uint64_t to);

 private:
  static constexpr size_t kNone = TreePlan::kNone;

  Task<Status> Start(uint64_t to);
  size_t AddDirectory(const Difference& pair);
  TreePlan::Name& AddName(const Difference& one, std::string name);
  void Add(const Difference& one, std::string name);
  size_t Pair(size_t from_name, size_t to_name);
  void Enter(size_t directory) { diff_.Enter(plan_.directories[directory], directory); }
  void Open(size_t name, bool from, bool to);
  Task<Result<bool>> IsInLiveTree(InodeId directory);
  Task<Status> OpenUnlessMoved(size_t name);
  Task<Status> Compare(TreePlan::Directory& directory);

  Shared& shared_;
  const Work& work_;
  const RevertSource& source_;
  const DirectoryMoves& moves_;
  TreePlan& plan_;
  TreeDiff diff_;
  // Directories that are known to have moved, but whose new name has not been found yet. Maps the inode to its index in
  // plan_.directories.
  std::unordered_map<InodeId, size_t> awaited_;
  // Directories seen so far only in the snapshot (removed_) or only in the later state (added_). Maps the inode to its
  // index in plan_.names. An inode that turns up in both was renamed.
  std::unordered_map<InodeId, size_t> removed_, added_;
  std::vector<size_t> found_;        // indexes of newly found directory names, to be checked for moves
  std::vector<size_t> came_, went_;  // indexes of names whose directory was moved here (came_) or away (went_)
  std::unordered_map<InodeId, bool> inside_{{source_.directory, true}};
};

Task<Status> DifferenceFinder::Run(uint64_t to) {
  CO_TRY(co_await Start(to));
  while (!diff_.done() || !found_.empty() || !came_.empty() || !went_.empty()) {
    if (!diff_.done()) {
      CO_TRY_ASSIGN(const std::vector<Difference> part, co_await diff_.Next());
      for (const Difference& one : part) Add(one, one.path.last());
    } else if (!found_.empty()) {
      CO_TRY(co_await InParallel(shared_, work_, found_.size(), [&](size_t i) { return OpenUnlessMoved(found_[i]); }));
      found_.clear();
    } else if (!came_.empty()) {
      for (size_t name : std::exchange(came_, {})) Open(name, false, true);
    } else {
      for (size_t name : std::exchange(went_, {})) Open(name, true, false);
    }
  }
  if (!awaited_.empty() || !added_.empty())
    co_return Fail(ErrorCode::kBusy, "directories were moved meanwhile: try again");
  co_return co_await InParallel(shared_, work_, plan_.directories.size(),
                                [&](size_t i) { return Compare(plan_.directories[i]); });
}

Task<Status> DifferenceFinder::Start(uint64_t to) {
  Difference above;
  CO_TRY_ASSIGN(above.to, co_await DirectoryAsOf(shared_, source_.directory, to));
  if (source_.way.empty()) {
    CO_TRY_ASSIGN(const Difference top, co_await diff_.Start(source_.top, above.to));
    Enter(AddDirectory(top));
    co_return Status{};
  }
  const Result<Attr> there = co_await shared_.engine->Lookup(shared_.cred, above.to.inode, source_.way[0].first);
  if (!there && there.error().code != ErrorCode::kNotFound) co_return Fail(there.error());
  if (there && source_.way.size() > 1)
    co_return Fail(ErrorCode::kBusy, source_.way[0].first + " was made meanwhile: try again");
  CO_TRY_ASSIGN(Difference top, co_await diff_.Start(source_.top, there.value_or(Attr{})));
  top.directory = AddDirectory(above);
  for (size_t i = 0; i + 1 < source_.way.size(); ++i) {
    AddName({{}, top.directory, source_.way[i].second, {}, {}}, source_.way[i].first).above_top = true;
    top.directory = Pair(plan_.names.size() - 1, kNone);
  }
  Add(top, source_.way.back().first);
  co_return Status{};
}

size_t DifferenceFinder::AddDirectory(const Difference& pair) {
  TreePlan::Directory& directory = plan_.directories.emplace_back();
  static_cast<Difference&>(directory) = pair;
  if (plan_.directories.size() > 1) directory.depth = plan_.directories[pair.directory].depth + 1;
  if (pair.to.inode) directory.live = LiveInode(shared_, pair.to.inode);
  return plan_.directories.size() - 1;
}

TreePlan::Name& DifferenceFinder::AddName(const Difference& one, std::string name) {
  TreePlan::Name& added = plan_.names.emplace_back();
  static_cast<Difference&>(added) = one;
  added.name = std::move(name);
  if (one.from.inode) added.from_inode = LiveInode(shared_, one.from.inode);
  if (one.to.inode) added.to_inode = LiveInode(shared_, one.to.inode);
  return added;
}

void DifferenceFinder::Add(const Difference& one, std::string name) {
  if (one.BothDirectories() && LiveInode(shared_, one.from.inode) == LiveInode(shared_, one.to.inode))
    return Enter(AddDirectory(one));
  const size_t index = plan_.names.size();
  const TreePlan::Name& added = AddName(one, std::move(name));
  if (!S_ISDIR(one.from.mode) && !S_ISDIR(one.to.mode)) return;
  found_.push_back(index);
  if (S_ISDIR(one.from.mode)) removed_[added.from_inode] = index;
  if (S_ISDIR(one.to.mode)) added_[added.to_inode] = index;
  for (InodeId inode : {added.from_inode, added.to_inode}) {
    if (removed_.contains(inode) && added_.contains(inode) && !moves_.CrossesQuota(inode))
      Enter(Pair(removed_[inode], added_[inode]));
  }
  if (removed_.contains(added.from_inode) && moves_.Missed(added.from_inode)) {
    const size_t directory = awaited_[added.from_inode] = Pair(index, kNone);
    plan_.directories[directory].to = *moves_.Missed(added.from_inode);
    plan_.directories[directory].live = added.from_inode;
    Enter(directory);
  }
  if (const auto awaited = awaited_.extract(added.to_inode)) {
    plan_.directories[awaited.mapped()].to_name = index;
    plan_.names[index].to_directory = awaited.mapped();
    added_.erase(added.to_inode);
  }
}

// Adds a directory to the plan that pairs the `from` side of `from_name` with the `to` side of `to_name`, and returns
// its index. Either argument may be kNone.
size_t DifferenceFinder::Pair(size_t from_name, size_t to_name) {
  const TreePlan::Name& place = plan_.names[from_name != kNone ? from_name : to_name];
  Difference pair{place.path, place.directory, {}, {}, from_name == to_name ? place.differs : InodeDiff()};
  const size_t index = plan_.directories.size();
  if (from_name != kNone) {
    TreePlan::Name& name = plan_.names[from_name];
    pair.from = name.from;
    name.from_directory = index;
    removed_.erase(name.from_inode);
  }
  if (to_name != kNone) {
    TreePlan::Name& name = plan_.names[to_name];
    pair.to = name.to;
    name.to_directory = index;
    added_.erase(name.to_inode);
  }
  AddDirectory(pair);
  plan_.directories[index].from_name = from_name;
  plan_.directories[index].to_name = to_name;
  return index;
}

// Queues the directory at plan_.names[name] for reading, as it is in the snapshot (`from`), in the later state (`to`),
// or both. Skips a state in which the name is not a directory, or is already paired with one in the other state.
void DifferenceFinder::Open(size_t name, bool from, bool to) {
  const TreePlan::Name& one = plan_.names[name];
  from &= S_ISDIR(one.from.mode) && one.from_directory == kNone;
  to &= S_ISDIR(one.to.mode) && one.to_directory == kNone && !moves_.Missed(one.to_inode);
  if (from || to) Enter(Pair(from ? name : kNone, to ? name : kNone));
}

Task<Status> DifferenceFinder::OpenUnlessMoved(size_t name) {
  const TreePlan::Name& one = plan_.names[name];
  const bool came = added_.contains(one.to_inode) && one.to.btime_ns <= source_.snapshot.record().created_ns();
  bool went = false;
  if (removed_.contains(one.from_inode)) {
    CO_TRY_ASSIGN(went, co_await IsInLiveTree(one.from_inode));
  }
  if (came) came_.push_back(name);
  if (went) went_.push_back(name);
  CO_TRY_ASSIGN(const bool returns, co_await IsRemovedArea(shared_, one.from));
  if (returns) Open(name, true, false);
  Open(name, !went, !came);
  co_return Status{};
}

Task<Result<bool>> DifferenceFinder::IsInLiveTree(InodeId directory) {
  std::unordered_set<InodeId> way;
  Result<Attr> at = co_await shared_.engine->GetAttr(shared_.cred, directory);
  while (at && at->nlink > 0 && !inside_.contains(at->inode) && way.insert(at->inode).second)
    at = co_await shared_.engine->Lookup(shared_.cred, at->inode, "..");
  if (!at && EndsTreeWork(at.error())) co_return Fail(at.error());
  const bool inside = at && inside_[at->inode];
  for (InodeId inode : way) inside_[inode] = inside;
  co_return inside;
}

Task<Status> DifferenceFinder::Compare(TreePlan::Directory& directory) {
  const bool moved = directory.from_name != directory.to_name;
  if (!directory.BothDirectories() || !(moved || directory.differs)) co_return Status{};
  CO_TRY_ASSIGN(directory.differs, co_await CompareInodes(shared_, directory.from, directory.to, true));
  co_return Status{};
}

// Returns whether reports omit a change of `name`: it lies above the restored tree, or in a directory that is itself
// made or removed.
bool IsImplied(const TreePlan& plan, const TreePlan::Name& name) {
  if (name.above_top) return true;
  const TreePlan::Directory& parent = plan.directories[name.directory];
  if (name.directory == 0 || parent.BothDirectories()) return false;
  const TreePlan::Name& above = plan.names[parent.from.inode ? parent.from_name : parent.to_name];
  return !above.stays && !above.above_top;
}

}  // namespace

Task<Status> FindDifferences(Shared& shared, const Work& work, const RevertSource& source, uint64_t to,
                             TreePlan& plan) {
  DirectoryMoves moves(shared);
  for (bool again = true; again;) {
    plan = {};
    DifferenceFinder finder(shared, work, source, moves, plan);
    CO_TRY(co_await finder.Run(to));
    CO_TRY_ASSIGN(again, co_await moves.LearnFrom(plan));
  }
  co_return Status{};
}

bool ReportPlan(const TreePlan& plan, const std::function<bool(const Change&)>& each) {
  using enum Change::Kind;
  bool goes_on = true;
  const auto tell = [&](Change::Kind kind, const Difference& one, const Attr& side) {
    if (goes_on && side.inode) goes_on = each({kind, ToFileInfo(side).type, one.path.Text()});
  };
  for (const TreePlan::Directory& directory : plan.directories) {
    if (directory.conflict || directory.differs)
      tell(directory.conflict ? kConflict : kModified, directory, directory.to);
  }
  for (const TreePlan::Name& name : plan.names) {
    if (name.conflict) tell(kConflict, name, name.to.inode ? name.to : name.from);
    const bool repaired = name.file != TreePlan::kNone && plan.files[name.file].repair;
    if (!(plan.Changes(name) || repaired) || IsImplied(plan, name)) continue;
    if (name.SameType() && !name.BothDirectories()) {
      tell(kModified, name, name.to);
    } else {
      tell(kRemoved, name, name.from);
      tell(kAdded, name, name.to);
    }
  }
  return goes_on;
}

}  // namespace shoal::api_internal
