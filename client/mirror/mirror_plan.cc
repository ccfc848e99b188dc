#include "client/mirror/mirror_plan.h"

#include <algorithm>

#include "client/mirror/mirror_damage.h"
#include "client/mirror/mirror_links.h"
#include "client/trees/copied.h"
#include "common/cluster/service_records.h"

namespace shoal::api_internal::mirror {
namespace {

constexpr size_t kDirectoriesAtOnce = 32;

// Returns whether `part` looks like a partial copy of `wanted` that an earlier round has left. A file that another user
// has planted under that name must not receive the data.
bool CanResume(const Item& part, const Item& wanted, uint32_t self) {
  if (part.nlink != 1) return false;
  if (part.mode == (S_IFREG | client::kUnfinishedFileMode)) return part.uid == self || part.uid == wanted.uid;
  return part.LooksLike(wanted) && (self == 0 || (part.mode & S_IWUSR));
}

// Walks the source, the target and their snapshots from the last round together, breadth first, to fill a Plan. Lives
// in the coroutine that awaits Run.
class Planner {
 public:
  Planner(Round& round, const Comparison& comparison, Plan& plan, bool skips)
      : round_(round), comparison_(comparison), plan_(plan), skips_(skips) {}
  // Fills the plan. Returns false if planning must be repeated without skipping unchanged directories.
  Task<Result<bool>> Run();

 private:
  struct Visit {
    Plan::Directory* directory = nullptr;
    Item base, base_copy;
    std::vector<InodeId> unfinished;  // this directory in each unfinished round's snapshot; a null id if missing
  };
  using Listing = std::map<std::string, Versions>;

  bool IsSpared(const Versions& v) const {
    return Spares(comparison_.at_source, v.base, v.wanted) && Spares(comparison_.at_target, v.base_copy, v.found);
  }
  // Returns whether a mirror round has completed and no later one was interrupted, so that any change in the target
  // since then is somebody else's. Always false during verification.
  bool IsSettled() const { return comparison_.top.base && comparison_.unfinished.empty() && !comparison_.verifies; }
  void Foreign(const client::TreePath& path) {
    if (plan_.foreign++ == 0) plan_.first_foreign = path;
  }
  void Schedule(Plan::Directory* parent, client::TreePath path, const Versions& v, std::vector<InodeId> unfinished);
  Task<Status> List(Side& side, const Item& directory, Item Versions::*which, Listing& listing);
  Task<Status> CompareDirectory(const Visit& visit);
  Task<Status> CompareInTurn(const Visit& visit, const std::string& name, const Versions& v);
  Task<Status> CompareName(const Visit& visit, const std::string& name, const Versions& v);
  Task<Status> Descend(const Visit& visit, const std::string& name, Versions v);
  Task<Status> CompareFile(const Visit& visit, Plan::Name name, const Versions& v);
  Task<Result<bool>> IsAlike(Side& side, const Item& original, const Item& found);
  Task<Status> CheckExpendable(const Visit& visit, const std::string& name, const Versions& v, bool looks_right);
  void Finish();

  Round& round_;
  const Comparison& comparison_;
  Plan& plan_;
  const bool skips_;
  bool skipped_ = false;
  std::vector<Visit> next_;
  HardLinks links_;
  std::map<std::pair<Plan::Directory*, std::string>, std::pair<Plan::Name, Item>> parts_;
};

Task<Result<bool>> Planner::Run() {
  plan_ = Plan();
  round_.work->compared = 0;
  plan_.levels.emplace_back();
  Schedule(nullptr, client::TreePath(), comparison_.top, comparison_.unfinished);
  while (!next_.empty()) {
    const std::vector<Visit> level = std::exchange(next_, {});
    plan_.levels.emplace_back();
    CO_TRY(co_await round_.ForEach(level.size(), kDirectoriesAtOnce,
                                   [&](size_t i) { return CompareDirectory(level[i]); }));
  }
  if (skipped_ && links_.MayLackNames(comparison_)) co_return false;
  Finish();
  co_return true;
}

void Planner::Schedule(Plan::Directory* parent, client::TreePath path, const Versions& v,
                       std::vector<InodeId> unfinished) {
  if (skips_ && IsSpared(v)) {
    skipped_ = true;
    return;
  }
  plan_.levels.back().push_back({parent, std::move(path), v.wanted, v.found});
  next_.push_back({&plan_.levels.back().back(), v.base, v.base_copy, std::move(unfinished)});
}

Task<Status> Planner::List(Side& side, const Item& directory, Item Versions::*which, Listing& listing) {
  for (std::optional<uint64_t> cookie = 0; directory && cookie;) {
    CO_TRY(round_.GoesOn());
    CO_TRY_ASSIGN(auto part, co_await side.List(directory.inode, cookie));
    for (auto& [name, item] : part) listing[std::move(name)].*which = item;
  }
  co_return Status{};
}

Task<Status> Planner::CompareDirectory(const Visit& visit) {
  Plan::Directory& directory = *visit.directory;
  Listing listing;
  Status listed = co_await List(round_.source, directory.wanted, &Versions::wanted, listing);
  if (listed) listed = co_await List(round_.source, visit.base, &Versions::base, listing);
  if (listed) listed = co_await List(round_.target, directory.found, &Versions::found, listing);
  if (listed) listed = co_await List(round_.target, visit.base_copy, &Versions::base_copy, listing);
  if (!listed && round_.LeavesOut(directory.wanted, directory.path)) {
    directory.wanted = directory.found;
    co_return Status{};
  }
  if (!listed) co_return About("cannot compare " + round_.Shown(directory.path) + " with its source", listed.error());

  CO_TRY_ASSIGN(const bool alike, co_await IsAlike(round_.source, directory.wanted, directory.found));
  directory.differs = !alike && (directory.wanted || directory.found);
  directory.touched = directory.differs || directory.wanted.mtime_ns != directory.found.mtime_ns;
  if (directory.differs && directory.wanted && directory.found && IsSettled()) {
    CO_TRY_ASSIGN(const bool as_left, co_await IsAlike(round_.target, visit.base_copy, directory.found));
    if (!as_left) Foreign(directory.path);
  }
  auto next = listing.begin();
  co_return co_await round_.ForEach(listing.size(), kFilesInFlight, [&](size_t) {
    const auto entry = next++;
    return CompareInTurn(visit, entry->first, entry->second);
  });
}

Task<Status> Planner::CompareInTurn(const Visit& visit, const std::string& name, const Versions& v) {
  co_await round_.comparing.Acquire();
  const Status done = co_await CompareName(visit, name, v);
  round_.comparing.Release();
  ++round_.work->compared;
  if (done || round_.LeavesOut(v.wanted, visit.directory->path.Below(name))) co_return Status{};
  const std::string path = round_.Shown(visit.directory->path.Below(name));
  co_return About("cannot compare " + path + " with its source", done.error());
}

Task<Status> Planner::CompareName(const Visit& visit, const std::string& name, const Versions& v) {
  const Plan::Name here{visit.directory,
                        name,
                        v.found.IsFile() ? v.found.inode : InodeId(),
                        v.found.size,
                        v.found.mtime_ns,
                        !v.found.IsFile() || v.found.no_xattrs};
  if (round_.left_out.contains(v.wanted.origin) && v.wanted.IsFile()) co_return Status{};
  if (!v.wanted && v.found.IsFile() && name.starts_with(round_.part_prefix)) {
    parts_[{visit.directory, name}] = {here, v.found};
    co_return Status{};
  }
  if (v.base.IsRegular() && v.base_copy.IsRegular() && (v.base.origin != v.wanted.origin || v.wanted.nlink > 1))
    plan_.moved[v.base.origin] = {v.base.inode, v.base_copy.inode};
  if (IsSettled() && v.wanted && v.base_copy && !v.found) Foreign(here.Path());
  if (v.found && (v.found.IsFile() ? !v.wanted.IsFile() : !v.wanted.IsDirectory())) {
    CO_TRY(co_await CheckExpendable(visit, name, v, false));
    if (v.found.IsFile()) plan_.removals.push_back(here);
  }
  if (v.wanted.IsFile()) {
    CO_TRY(co_await CompareFile(visit, here, v));
  }
  // Also descend into a directory that only the last round's snapshot has, to find files that were moved out of it.
  if (v.wanted.IsDirectory() || v.found.IsDirectory() || (v.base.IsDirectory() && !comparison_.verifies)) {
    CO_TRY(co_await Descend(visit, name, v));
  }
  co_return Status{};
}

Task<Status> Planner::Descend(const Visit& visit, const std::string& name, Versions v) {
  for (Item* item : {&v.wanted, &v.found, &v.base, &v.base_copy}) {
    if (!item->IsDirectory()) *item = Item();
  }
  std::vector<InodeId> unfinished;
  if (v.found && !Spares(comparison_.at_target, v.base_copy, v.found)) unfinished = visit.unfinished;
  for (InodeId& directory : unfinished) {
    if (!directory) continue;
    CO_TRY_ASSIGN(const Item below, co_await round_.source.Find(directory, name));
    directory = below.IsDirectory() ? below.inode : InodeId();
  }
  Schedule(visit.directory, visit.directory->path.Below(name), v, std::move(unfinished));
  co_return Status{};
}

Task<Status> Planner::CompareFile(const Visit& visit, Plan::Name name, const Versions& v) {
  Plan::File file;
  file.name = std::move(name);
  file.wanted = v.wanted;
  if (v.base.IsRegular() && v.base_copy.IsRegular()) file.baseline = {v.base.inode, v.base_copy.inode};
  if (auto moved = comparison_.moved.find(v.wanted.origin); moved != comparison_.moved.end())
    file.baseline = moved->second;
  file.seed = v.found.IsRegular() ? v.found.inode : file.baseline.copy;

  const bool damaged = round_.target.damage.files.contains(v.found.origin);
  if (damaged) {
    // Clone the copy in the target's snapshot, not the damaged live file, whose chunks may have to be recovered before
    // they can be cloned.
    file.seed = file.baseline.copy;
    CO_TRY(co_await SuspectOlder(round_.target, v.found.inode, file.seed));
  }
  bool equal = IsSpared(v) && !damaged;
  if (!equal && v.found.IsFile()) {
    CO_TRY_ASSIGN(const bool alike, co_await IsAlike(round_.source, v.wanted, v.found));
    equal = alike && !damaged;
    if (equal && comparison_.trusts_times && v.found.origin != v.base_copy.origin) {
      plan_.trusted = true;
    } else if (equal && v.found.IsRegular()) {
      CO_TRY_ASSIGN(equal, co_await HaveSameBytes(round_, round_.source, v.wanted, v.found.inode, file.baseline));
    }
    if (!equal) {
      CO_TRY(co_await CheckExpendable(visit, file.name.name, v, alike && !damaged));
    }
  }
  if (equal) file.copy = v.found.inode;
  if (v.wanted.nlink > 1 || (equal && v.found.nlink > 1)) links_.Add(std::move(file), v);
  else if (!equal) plan_.files.push_back(std::move(file));
  co_return Status{};
}

// Returns whether two inodes match, ignoring the bytes of a regular file and the entries and time of a directory.
Task<Result<bool>> Planner::IsAlike(Side& side, const Item& original, const Item& found) {
  if (!original || !original.LooksLike(found)) co_return false;
  if (S_ISLNK(found.mode)) {
    CO_TRY_ASSIGN(const std::string here, co_await side.Readlink(original.inode));
    CO_TRY_ASSIGN(const std::string there, co_await round_.target.Readlink(found.inode));
    if (here != there) co_return false;
  }
  CO_TRY_ASSIGN(client::Xattrs here, co_await side.Xattrs(original));
  CO_TRY_ASSIGN(client::Xattrs there, co_await round_.target.Xattrs(found));
  // Ignore the xattrs that the target changes by itself: on a rename, or when its S3 gateway derives them.
  const auto is_derived = [](const auto& one) {
    return IsPlaceXattr(one.first) || IsDerivedByGateway(one.first, one.second);
  };
  std::erase_if(here, is_derived);
  std::erase_if(there, is_derived);
  co_return here == there;
}

// Checks a target entry that the plan will replace or remove. If the entry differs from what earlier mirror rounds
// wrote there, somebody else has changed it, and it is counted in Plan::foreign.
Task<Status> Planner::CheckExpendable(const Visit& visit, const std::string& name, const Versions& v,
                                      bool looks_right) {
  if (comparison_.verifies || Spares(comparison_.at_target, v.base_copy, v.found)) co_return Status{};
  if (v.found.IsDirectory() && v.base_copy.IsDirectory()) co_return Status{};
  CO_TRY_ASSIGN(bool as_left, co_await IsAlike(round_.target, v.base_copy, v.found));
  if (as_left && v.found.IsRegular()) {
    const Baseline itself{v.base_copy.inode, v.base_copy.inode};
    const Result<bool> same = co_await HaveSameBytes(round_, round_.target, v.base_copy, v.found.inode, itself);
    if (!same && !round_.target.unreadable.contains(v.base_copy.inode)) co_return Fail(same.error());
    // If the snapshot's copy can't be read, assume that nobody else changed the file: a mirror round may have rewritten
    // it to repair that damage.
    as_left = same.value_or(true);
  }
  if (as_left) co_return Status{};
  const bool in_place = v.found.origin == v.base_copy.origin;  // changed in place, which a round never does
  for (size_t i = 0; i < visit.unfinished.size() && !in_place; ++i) {
    if (!visit.unfinished[i]) continue;
    CO_TRY_ASSIGN(const Item then, co_await round_.source.Find(visit.unfinished[i], name));
    CO_TRY_ASSIGN(const bool alike, co_await IsAlike(round_.source, then, v.found));
    if (!alike && !(then.IsDirectory() && v.found.IsDirectory())) continue;
    plan_.witnesses.insert(i);
    plan_.doubtful |= looks_right;
    co_return Status{};
  }
  Foreign(visit.directory->path.Below(name));
  co_return Status{};
}

void Planner::Finish() {
  links_.MoveTo(plan_);
  for (Plan::File& file : plan_.files) {
    for (const Plan::Name& link : file.links) link.directory->touched = true;
    if (file.copy) continue;
    file.name.directory->touched = true;
    if (auto moved = plan_.moved.find(file.wanted.origin); moved != plan_.moved.end()) {
      file.baseline = moved->second;
      file.seed = file.baseline.copy;
    }
    if (parts_.empty() || !file.wanted.IsRegular()) continue;
    const auto part = parts_.find({file.name.directory, round_.PartName(file.name.name)});
    if (part == parts_.end() || !CanResume(part->second.second, file.wanted, round_.target.cred.uid)) continue;
    file.part = part->second.second.inode;
    parts_.erase(part);
  }
  for (auto& part : parts_) plan_.removals.push_back(std::move(part.second.first));
  for (const Plan::Name& name : plan_.removals) name.directory->touched = true;
  for (const auto& level : plan_.levels) {
    for (const Plan::Directory& directory : level) {
      if (!directory.wanted != !directory.found) directory.parent->touched = true;
    }
  }
}

}  // namespace

uint64_t Plan::CountChanges() const {
  uint64_t count = removals.size();
  for (const File& file : files) count += file.links.size() + (file.copy ? 0 : 1);
  for (const auto& level : levels) count += std::count_if(level.begin(), level.end(), std::mem_fn(&Directory::differs));
  return count;
}

std::optional<client::TreePath> Plan::FirstDifference() const {
  if (!files.empty()) return files.front().name.Path();
  if (!removals.empty()) return removals.front().Path();
  for (auto level = levels.rbegin(); level != levels.rend(); ++level) {
    for (const Directory& directory : *level) {
      if (directory.touched) return directory.path;
    }
  }
  return std::nullopt;
}

Task<Status> MakePlan(Round& round, const Comparison& comparison, Plan& plan) {
  for (bool skips = round.target.damage.files.empty();; skips = false) {
    Planner planner(round, comparison, plan, skips);
    CO_TRY_ASSIGN(const bool whole, co_await planner.Run());
    if (whole) co_return Status{};
  }
}

}  // namespace shoal::api_internal::mirror
