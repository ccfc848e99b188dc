// ApplyPlan: changes the live tree as a TreePlan says, in an order in which no step depends on a later one.
#include <algorithm>
#include <cstdio>
#include <unordered_map>

#include "client/changes/attribute_applier.h"
#include "client/changes/replace.h"
#include "client/changes/tree_plan.h"

namespace shoal::api_internal {
namespace {

using client::Attr;

// The state of one ApplyPlan call. In the plan, `from` is the wanted state and `to` the present one.
class PlanApplier {
 public:
  PlanApplier(Shared& shared, TreeWork& work, TreePlan& plan, Originals& originals, ApplyOptions options);
  Task<Status> Run();

 private:
  static constexpr size_t kNone = TreePlan::kNone;
  using Name = TreePlan::Name;
  using Directory = TreePlan::Directory;
  using File = TreePlan::File;

  Task<Status> ChangeTree();
  Task<Status> Tidy();
  // Runs `step` on all items in parallel. A failure of one item is only recorded; returns an error only if it ends the
  // whole job.
  template <typename T>
  Task<Status> Each(const std::vector<T*>& all, Task<Status> (PlanApplier::*step)(T&)) {
    const auto one = [this, &all, step](size_t i) { return Note((this->*step)(*all[i]), About(*all[i])); };
    return InParallel(shared_, *watched_, all.size(), one, options_.width);
  }
  Task<Status> Note(Task<Status> step, const Difference& about);
  const Difference& About(const Difference& one) const { return one; }
  const Difference& About(const File& file) const { return plan_.names[file.names[0]]; }

  Task<Status> Unlock(Directory& directory);
  Task<Status> RemoveEmptied();
  Task<Status> Protect(Directory& directory);
  Task<Status> MoveAside(Name& name);
  Task<Status> PlaceDirectory(Directory& directory);
  Task<Status> LinkKept(File& file);
  Task<Status> OrderNames(File& file);
  Task<Status> PlaceFile(File& file) { return PlaceFileAs(shared_.cred, file); }
  Task<Status> PlaceFileAs(const client::Cred& maker, File& file);
  Task<Status> PlaceWithinQuota(File& file);
  Task<Status> RemoveOldName(Name& name);
  Task<Status> RemoveDirectory(Directory& directory);
  Task<Status> Repair(File& file);
  Task<Status> DropTemporaryNames(Name& name);
  Task<Status> Finish(Directory& directory);

  InodeId ParentOf(const Name& name) const { return plan_.directories[name.directory].live; }
  const std::string& PresentName(const Name& name) const {
    return aside_.contains(&name) ? aside_.at(&name) : name.name;
  }
  Task<Result<Attr>> FindPresent(const Name& name);
  Task<Status> Remove(const Name& name) {
    return removals_.Run(name.to_inode, [this, &name] { return TryRemove(name); });
  }
  Task<Status> TryRemove(const Name& name);
  Task<Status> LinkBeside(const Name& name, InodeId inode);
  Task<Status> DropBeside(const Name& name);
  Task<Status> TakeName(const Name& name);
  Task<Status> TryTakeName(const Name& name);

  Shared& shared_;
  client::Engine& engine_;
  TreeWork& work_;
  const Work to_the_end_;
  const Work* watched_ = &work_;
  TreePlan& plan_;
  Originals& originals_;
  const ApplyOptions options_;
  AttributeApplier attributes_{shared_, originals_, options_};
  CheckedRemovals removals_{shared_.link->loop};
  std::vector<Name*> names_;  // the names that change
  std::vector<File*> files_, over_quota_;
  std::vector<std::vector<Directory*>> levels_;  // the plan's directories, by depth
  std::unordered_set<const Directory*> touched_, unlocked_;
  std::unordered_set<InodeId> needed_;  // files that keep their present names until the wanted names exist
  // Newly created directories that have a quota, a trash or similar settings. They get all their files back, even if
  // those exceed the quota.
  std::unordered_set<InodeId> made_areas_;
  // Temporary names, by the name being changed: aside_ is where its present inode was moved, and beside_ is where its
  // future inode waits to be renamed into place.
  std::unordered_map<const Name*, std::string> aside_, beside_;
  std::unordered_map<InodeId, ptrdiff_t> quotas_over_;  // for each directory, the number of quotas that apply to it
};

PlanApplier::PlanApplier(Shared& shared, TreeWork& work, TreePlan& plan, Originals& originals, ApplyOptions options)
    : shared_(shared), engine_(*shared.engine), work_(work), plan_(plan), originals_(originals), options_(options) {
  for (Name& name : plan.names) {
    if (!plan.Changes(name)) continue;
    names_.push_back(&name);
    touched_.insert(&plan.directories[name.directory]);
    // A directory that may be moved counts as modified too, since a move rewrites its ".." entry.
    if (name.to_directory != kNone) touched_.insert(&plan.directories[name.to_directory]);
    if (name.file != kNone) needed_.insert(plan.files[name.file].original);
  }
  for (File& file : plan.files) files_.push_back(&file);
  for (Directory& directory : plan.directories) {
    if (directory.depth == levels_.size()) levels_.emplace_back();
    levels_[directory.depth].push_back(&directory);
  }
}

Task<Status> PlanApplier::Run() {
  const Status changed = co_await ChangeTree();
  if (!changed && (options_.resumable || changed.error().code == ErrorCode::kTimeout)) co_return changed;
  if (!options_.resumable) watched_ = &to_the_end_;
  const Status tidied = co_await Tidy();
  CO_TRY(changed);
  co_return tidied;
}

Task<Status> PlanApplier::ChangeTree() {
  for (const auto& level : levels_) {
    CO_TRY(co_await Each(level, &PlanApplier::Unlock));
  }
  // Removals come first: they free names and quota.
  CO_TRY(co_await Each(names_, &PlanApplier::RemoveOldName));
  CO_TRY(co_await RemoveEmptied());
  for (const auto& level : levels_) {
    CO_TRY(co_await Each(level, &PlanApplier::Protect));
  }
  CO_TRY(co_await Each(names_, &PlanApplier::MoveAside));
  // Go from the top down, so that a directory's new parent is already in place and can't be inside that directory.
  for (const auto& level : levels_) {
    CO_TRY(co_await Each(level, &PlanApplier::PlaceDirectory));
  }
  CO_TRY(co_await Each(files_, &PlanApplier::LinkKept));
  CO_TRY(co_await Each(files_, &PlanApplier::OrderNames));
  CO_TRY(co_await Each(files_, &PlanApplier::PlaceFile));
  CO_TRY(co_await Each(names_, &PlanApplier::RemoveOldName));
  CO_TRY(co_await Each(files_, &PlanApplier::Repair));
  // Retry the files that exceeded a quota, one at a time, starting with those that shrink most.
  files_ = std::exchange(over_quota_, {});
  std::ranges::sort(files_, {},
                    [&](File* file) { return static_cast<int64_t>(About(*file).from.size - About(*file).to.size); });
  for (File* file : files_) {
    CO_TRY(CheckWanted(work_));
    CO_TRY(co_await Note(PlaceWithinQuota(*file), About(*file)));
  }
  // Remove the old names that had to stay until the files that exceeded a quota were in place.
  CO_TRY(co_await Each(names_, &PlanApplier::RemoveOldName));
  for (size_t depth = levels_.size(); depth-- > 0;) {
    CO_TRY(co_await Each(levels_[depth], &PlanApplier::RemoveDirectory));
  }
  co_return Status{};
}

Task<Status> PlanApplier::Tidy() {
  CO_TRY(co_await Each(names_, &PlanApplier::DropTemporaryNames));
  for (size_t depth = levels_.size(); depth-- > 0;) {
    CO_TRY(co_await Each(levels_[depth], &PlanApplier::Finish));
  }
  co_return co_await Note(attributes_.SetFlags(), plan_.directories[0]);
}

Task<Status> PlanApplier::Note(Task<Status> step, const Difference& about) {
  CO_TRY(originals_.GoesOn());
  Status done = co_await step;
  if (done || EndsTreeWork(done.error())) co_return done;
  work_.AddFailure(about.path.Text(), std::move(done).error());
  co_return Status{};
}

// ---- the steps ----

// If the caller owns the directory and must work in it, but lacks permission, temporarily gives it full owner
// permissions. Before this or a later step changes the directory's attributes, checks that nobody has changed it since
// planning.
Task<Status> PlanApplier::Unlock(Directory& directory) {
  const bool locked = touched_.contains(&directory) && shared_.cred.uid != 0 && directory.to.uid == shared_.cred.uid &&
                      (directory.to.mode & S_IRWXU) != S_IRWXU;
  if (!locked && !directory.differs) co_return Status{};
  // `differs` makes later steps set the directory's attributes. Clear it until the check has passed, so that they leave
  // the directory alone if somebody else has changed it.
  const InodeDiff differs = std::exchange(directory.differs, {});
  CO_TRY_ASSIGN(const Attr now, co_await engine_.GetAttr(shared_.cred, directory.live));
  CO_TRY(co_await originals_.CheckUnchanged(directory.to, now));
  directory.differs = differs;
  if (!locked) co_return Status{};
  CO_TRY(co_await attributes_.SetMode(directory.live, now.mode | S_IRWXU));
  unlocked_.insert(&directory);
  co_return Status{};
}

// Removes the unwanted directories that contain nothing that still has to be moved or linked elsewhere.
Task<Status> PlanApplier::RemoveEmptied() {
  std::unordered_set<const Directory*> occupied;
  for (const Name& name : plan_.names) {
    if (name.to_inode && (name.to_directory == kNone || plan_.directories[name.to_directory].from.inode))
      occupied.insert(&plan_.directories[name.directory]);
  }
  for (size_t depth = levels_.size(); depth-- > 0;) {
    std::vector<Directory*> emptied;
    for (Directory* directory : levels_[depth]) {
      if (directory->from.inode || directory->to_name == kNone) continue;
      if (occupied.contains(directory)) occupied.insert(&plan_.directories[plan_.names[directory->to_name].directory]);
      else emptied.push_back(directory);
    }
    CO_TRY(co_await Each(emptied, &PlanApplier::RemoveDirectory));
  }
  co_return Status{};
}

// Sets a directory's wanted attributes before it gets its files, so that a private directory never exposes them.
Task<Status> PlanApplier::Protect(Directory& directory) {
  if (!directory.differs || !touched_.contains(&directory)) co_return Status{};
  // `differs` makes a later step set the attributes again. Clear it until Set has succeeded, so that a failure is not
  // reported twice.
  const InodeDiff differs = std::exchange(directory.differs, {});
  CO_TRY(co_await attributes_.Set(directory.from, directory.live, false));
  directory.differs = differs;
  if (shared_.cred.uid == 0 || (directory.from.mode & S_IRWXU) == S_IRWXU) co_return Status{};
  co_return co_await attributes_.SetMode(directory.live, directory.from.mode | S_IRWXU);
}

// Moves the present inode of `name` to a temporary name if it or its replacement is a directory, which a rename can't
// simply replace.
Task<Status> PlanApplier::MoveAside(Name& name) {
  if (!name.to_inode || !name.from_inode || (name.to_directory == kNone && name.file != kNone)) co_return Status{};
  CO_TRY_ASSIGN(const Attr present, co_await FindPresent(name));
  if (!present.inode) co_return Status{};
  const std::string aside = UnfinishedName(client::Purpose::kAside);
  CO_TRY(co_await engine_.Rename(shared_.cred, ParentOf(name), name.name, ParentOf(name), aside, RENAME_NOREPLACE));
  aside_[&name] = aside;
  co_return Status{};
}

Task<Status> PlanApplier::PlaceDirectory(Directory& directory) {
  if (directory.from_name == kNone) co_return Status{};
  const Name& name = plan_.names[directory.from_name];
  if (!plan_.Changes(name) || !ParentOf(name)) co_return Status{};
  if (directory.live) {
    const Name& now = plan_.names[directory.to_name];
    CO_TRY(co_await FindPresent(now));
    CO_TRY(co_await engine_.Rename(shared_.cred, ParentOf(now), PresentName(now), ParentOf(name), name.name,
                                   RENAME_NOREPLACE));
  } else {
    CO_TRY_ASSIGN(directory.live, co_await originals_.MakeDirectory(directory.from, ParentOf(name), name.name));
    if (directory.from.is_area) made_areas_.insert(directory.live);
  }
  ++work_.files;
  co_return Status{};
}

// Links an existing file under temporary names next to its wanted names. This must precede all replacing of names,
// since a replaced name may be the last link of a file that is still needed.
Task<Status> PlanApplier::LinkKept(File& file) {
  if (!file.kept) co_return Status{};
  for (size_t index : file.names) {
    const Name& name = plan_.names[index];
    if (!plan_.Changes(name) || !ParentOf(name)) continue;
    const Status linked = co_await LinkBeside(name, file.kept);
    if (linked) continue;
    const bool all_change = std::ranges::all_of(file.names, [&](size_t i) { return plan_.Changes(plan_.names[i]); });
    if (linked.error().code != ErrorCode::kCrossDevice || !all_change || file.has_more_names) co_return linked;
    // The existing file is now under a different quota than its wanted names, so it can't be hard-linked there. Remove
    // the temporary links made so far; a later step creates a new file instead.
    for (size_t made : file.names) {
      CO_TRY(co_await DropBeside(plan_.names[made]));
    }
    file.kept = {};
    file.repair = false;
    break;
  }
  co_return Status{};
}

// Moves to the front of file.names the name that lies under the most quotas, so that the file is created there. Its
// other names can then be linked: a file under a quota may get a hard link outside it, but not the reverse.
Task<Status> PlanApplier::OrderNames(File& file) {
  if (file.kept || file.names.size() < 2) co_return Status{};
  const auto has_quota = [](const pb::AreaInfo& area) { return area.record().has_quota(); };
  for (size_t index : file.names) {
    const InodeId parent = ParentOf(plan_.names[index]);
    if (!parent || quotas_over_.contains(parent)) continue;
    const Result<pb::GetAreasResponse> over = co_await AreasOver(shared_, parent);
    if (!over && EndsTreeWork(over.error())) co_return Fail(over.error());
    quotas_over_[parent] = over ? std::ranges::count_if(over->areas(), has_quota) : 0;
  }
  const auto quotas = [this](size_t index) { return quotas_over_[ParentOf(plan_.names[index])]; };
  std::iter_swap(file.names.begin(), std::ranges::max_element(file.names, {}, quotas));
  co_return Status{};
}

// Gives the file its wanted names, creating it as `maker` if needed. Skips names whose directory or temporary link
// could not be made; those failures are already recorded.
Task<Status> PlanApplier::PlaceFileAs(const client::Cred& maker, File& file) {
  InodeId clone;
  bool whole = true;
  for (size_t index : file.names) {
    const Name& name = plan_.names[index];
    if (!plan_.Changes(name)) continue;
    if (!ParentOf(name) || (file.kept && !beside_.contains(&name))) {
      whole = false;
      continue;
    }
    if (clone) {
      CO_TRY(co_await LinkBeside(name, clone));
    } else if (!file.kept) {
      const std::string beside = originals_.TemporaryNameFor(name.name);
      const Result<InodeId> made = co_await originals_.MakeFile(maker, name.file, ParentOf(name), beside);
      if (!made && made.error().code == ErrorCode::kQuota) {
        over_quota_.push_back(&file);
        co_return Status{};
      }
      CO_TRY_ASSIGN(clone, made);
      if (!clone) co_return Status{};
      beside_[&name] = beside;
      CO_TRY(co_await attributes_.Set(name.from, clone, true));
    }
    CO_TRY(co_await TakeName(name));
  }
  if (whole) needed_.erase(file.original);
  co_return Status{};
}

// Retries creating a file that failed for lack of quota. If the new version would fit once the present one is gone,
// creates it with permission to exceed the quota temporarily.
Task<Status> PlanApplier::PlaceWithinQuota(File& file) {
  const Name& first = plan_.names[file.names[0]];
  Name* const renamed =
      file.present_as != kNone && plan_.names[file.present_as].file == kNone ? &plan_.names[file.present_as] : nullptr;
  over_quota_.clear();
  CO_TRY(co_await PlaceFile(file));
  if (!over_quota_.empty() && ParentOf(first)) {
    std::vector<InodeId> old;
    if (renamed && renamed->to_inode) old.push_back(renamed->to_inode);
    for (size_t index : file.names) {
      const Name& name = plan_.names[index];
      if (name.to_inode && name.to_directory == kNone) old.push_back(name.to_inode);
    }
    const uint64_t bytes = S_ISREG(first.from.mode) ? first.from.size : 0;
    CO_TRY_ASSIGN(const bool fits, co_await FitsInstead(shared_, ParentOf(first), bytes, old, made_areas_));
    if (fits) {
      over_quota_.clear();
      const client::Cred maker = WithOverdraft(shared_.cred);
      CO_TRY(co_await PlaceFileAs(maker, file));
    }
  }
  if (!over_quota_.empty())
    co_return Fail(ErrorCode::kQuota, "the quota has no room for it: raise the quota and try again");
  if (!renamed) co_return Status{};
  co_return co_await RemoveOldName(*renamed);
}

Task<Status> PlanApplier::RemoveOldName(Name& name) {
  if (!name.to_inode || name.to_directory != kNone || name.file != kNone || needed_.contains(name.to_inode))
    co_return Status{};
  const Status removed = co_await Remove(name);
  name.to_inode = {};
  co_return removed;
}

Task<Status> PlanApplier::RemoveDirectory(Directory& directory) {
  if (directory.from.inode || directory.to_name == kNone) co_return Status{};
  Name& name = plan_.names[directory.to_name];
  if (name.stays || !name.to_inode) co_return Status{};
  const Status removed = co_await Remove(name);
  name.to_inode = {};  // so that the removal is not tried again
  if (removed) directory.live = {};
  co_return removed;
}

Task<Status> PlanApplier::Repair(File& file) {
  if (!file.repair) co_return Status{};
  CO_TRY_ASSIGN(const Attr now, co_await engine_.GetAttr(shared_.cred, file.kept));
  CO_TRY(co_await originals_.CheckUnchanged(plan_.names[file.present_as].to, now));
  ++work_.files;
  const Attr& then = About(file).from;
  co_return co_await attributes_.Set(then, file.kept, then.mtime_ns != now.mtime_ns);
}

// Cleans up the temporary names that a failure has left for `name`: renames the inode that was moved aside back, and
// unlinks the unused replacement.
Task<Status> PlanApplier::DropTemporaryNames(Name& name) {
  const InodeId parent = ParentOf(name);
  if (aside_.contains(&name))
    (void)co_await engine_.Rename(shared_.cred, parent, aside_[&name], parent, name.name, RENAME_NOREPLACE);
  co_return co_await DropBeside(name);
}

Task<Status> PlanApplier::Finish(Directory& directory) {
  if (!directory.live) co_return Status{};
  if (directory.differs) ++work_.files;
  if (directory.differs || !directory.to.inode)
    co_return co_await attributes_.Set(directory.from, directory.live, !directory.keeps_time, !directory.to.inode);
  if (unlocked_.contains(&directory)) {
    CO_TRY(co_await attributes_.SetMode(directory.live, directory.to.mode));
  }
  if (!directory.from.inode || directory.keeps_time) co_return Status{};
  if (!touched_.contains(&directory) && directory.from.mtime_ns == directory.to.mtime_ns) co_return Status{};
  client::AttrChange change;
  change.mtime_ns = directory.from.mtime_ns;
  const Result<Attr> set = co_await engine_.SetAttr(shared_.cred, directory.live, change);
  // Ignore EPERM: only the owner may set mtime.
  if (!set && set.error().code != ErrorCode::kNotPermitted) co_return Fail(set.error());
  co_return Status{};
}

// ---- single names ----

// Returns the current attributes of the live file at `name`, with no inode if the name is gone. Returns kBusy if the
// file has changed since planning, as that change is in no backup.
Task<Result<Attr>> PlanApplier::FindPresent(const Name& name) {
  const Result<Attr> now = co_await engine_.Lookup(shared_.cred, ParentOf(name), PresentName(name));
  if (!now && IsGone(now.error())) co_return Attr{};
  // A directory needs no check for changes, since rmdir fails if it has new names.
  if (!now || (S_ISDIR(now->mode) && now->inode == name.to_inode)) co_return now;
  CO_TRY(co_await originals_.CheckUnchanged(name.to, *now));
  co_return now;
}

Task<Status> PlanApplier::TryRemove(const Name& name) {
  CO_TRY_ASSIGN(const Attr present, co_await FindPresent(name));
  if (!present.inode) co_return Status{};
  if (S_ISDIR(name.to.mode)) {
    CO_TRY(co_await engine_.Rmdir(shared_.cred, ParentOf(name), PresentName(name)));
  } else {
    CO_TRY(co_await engine_.Unlink(shared_.cred, ParentOf(name), PresentName(name), &present));
  }
  aside_.erase(&name);
  ++work_.files;
  co_return Status{};
}

Task<Status> PlanApplier::LinkBeside(const Name& name, InodeId inode) {
  const std::string beside = originals_.TemporaryNameFor(name.name);
  CO_TRY(co_await engine_.Link(shared_.cred, inode, ParentOf(name), beside));
  beside_[&name] = beside;
  co_return Status{};
}

Task<Status> PlanApplier::DropBeside(const Name& name) {
  const auto beside = beside_.extract(&name);
  if (!beside) co_return Status{};
  CO_TRY_ASSIGN(const Attr left, co_await engine_.Lookup(shared_.cred, ParentOf(name), beside.mapped()));
  // If the temporary name is the last link of an existing file, leave it: unlinking it would delete the file.
  if (plan_.files[name.file].kept && left.nlink == 1) co_return Status{};
  CO_TRY(co_await engine_.Unlink(shared_.cred, ParentOf(name), beside.mapped()));
  co_return Status{};
}

Task<Status> PlanApplier::TakeName(const Name& name) {
  return removals_.Run(name.to_inode, [this, &name] { return TryTakeName(name); });
}

Task<Status> PlanApplier::TryTakeName(const Name& name) {
  Attr present;
  if (name.to_inode && name.to_directory == kNone) {
    CO_TRY_ASSIGN(present, co_await FindPresent(name));
  }
  CO_TRY(co_await RenameOver(shared_, ParentOf(name), beside_[&name], name.name, present));
  beside_.erase(&name);
  ++work_.files;
  co_return Status{};
}

}  // namespace

Task<Status> ApplyPlan(Shared& shared, TreeWork& work, TreePlan& plan, Originals& originals, ApplyOptions options) {
  PlanApplier applier(shared, work, plan, originals, options);
  co_return co_await applier.Run();
}

}  // namespace shoal::api_internal
