// Changes a mirror's target as a plan says.
#include <algorithm>

#include "client/api/copied.h"
#include "client/api/mirror_plan.h"
#include "client/api/replace.h"

namespace shoal::api_internal::mirror {
namespace {

// Lives in the coroutine that awaits Run, on the target's loop.
class Applier {
 public:
  Applier(Round& round, Plan& plan)
      : round_(round), plan_(plan), engine_(round.target.engine), cred_(round.target.cred) {}
  Task<Status> Run();

 private:
  using DirectoryStep = Task<Status> (Applier::*)(Plan::Directory&);
  enum class Order { kDownwards, kUpwards };

  Task<Status> At(client::TreePath path, Task<Status> step);
  Task<Status> EachDirectory(Order order, DirectoryStep step);
  Task<Status> PrepareDirectory(Plan::Directory& directory);
  Task<Status> RemoveDirectory(Plan::Directory& directory);
  Task<Status> MakeDirectory(Plan::Directory& directory);
  Task<Status> FinishDirectory(Plan::Directory& directory);
  Task<Result<client::Attr>> FindUnchanged(const Plan::Name& name);
  Task<Status> Remove(const Plan::Name& name);
  Task<Status> TryRemove(const Plan::Name& name);
  Task<Status> PutInPlace(const Plan::Name& name);
  Task<Status> TryPutInPlace(const Plan::Name& name);
  Task<Status> MakeOrPutOff(Plan::File& file);
  Task<Status> MakeWithinQuota(Plan::File& file);
  Task<Status> Make(Plan::File& file, const client::Cred& maker);
  Task<Status> MakePart(Plan::File& file, const client::Cred& maker);
  Task<Status> AddLink(InodeId copy, const Plan::Name& name);
  Task<Status> SetAttributes(const Item& wanted, InodeId copy);

  Round& round_;
  Plan& plan_;
  client::Engine& engine_;
  const client::Cred& cred_;
  Shared& shared_ = *round_.target.place.shared;
  CheckedRemovals removals_{round_.loop};
  std::vector<Plan::File*> over_quota_;
};

// Removals come first: they free names and quota.
Task<Status> Applier::Run() {
  auto& removals = plan_.removals;
  auto& files = plan_.files;
  CO_TRY(co_await EachDirectory(Order::kDownwards, &Applier::PrepareDirectory));
  CO_TRY(co_await round_.ForEach(removals.size(), kFilesInFlight,
                                 [&](size_t i) { return At(removals[i].Path(), Remove(removals[i])); }));
  CO_TRY(co_await EachDirectory(Order::kUpwards, &Applier::RemoveDirectory));
  CO_TRY(co_await EachDirectory(Order::kDownwards, &Applier::MakeDirectory));
  CO_TRY(co_await round_.ForEach(files.size(), kFilesInFlight,
                                 [&](size_t i) { return At(files[i].name.Path(), MakeOrPutOff(files[i])); }));
  std::ranges::sort(over_quota_, {},
                    [](const Plan::File* file) { return static_cast<int64_t>(file->wanted.size - file->name.size); });
  const std::vector<Plan::File*> put_off = std::exchange(over_quota_, {});
  for (Plan::File* file : put_off) {
    CO_TRY(co_await At(file->name.Path(), MakeWithinQuota(*file)));
  }
  co_return co_await EachDirectory(Order::kUpwards, &Applier::FinishDirectory);
}

Task<Status> Applier::At(client::TreePath path, Task<Status> step) {
  Status done = co_await step;
  if (done) co_return done;
  Error error = About("cannot update " + round_.Shown(path), done.error()).error();
  if (error.code == ErrorCode::kQuota) error.message += "; raise the target's quota";
  if (error.code == ErrorCode::kNotEmpty) error.message += "; it has new files, or snapshots of its own";
  if (error.code == ErrorCode::kNotEmpty || error.code == ErrorCode::kExists || error.code == ErrorCode::kBusy)
    error.code = ErrorCode::kStale;
  if (cred_.uid != 0 && (error.code == ErrorCode::kNotPermitted || error.code == ErrorCode::kAccessDenied))
    error.message += "; run the mirror as root";
  co_return Fail(std::move(error));
}

Task<Status> Applier::EachDirectory(Order order, DirectoryStep step) {
  for (size_t n = 0; n < plan_.levels.size(); ++n) {
    auto& level = plan_.levels[order == Order::kDownwards ? n : plan_.levels.size() - 1 - n];
    CO_TRY(co_await round_.ForEach(level.size(), kFilesInFlight,
                                   [&](size_t i) { return At(level[i].path, (this->*step)(level[i])); }));
  }
  co_return Status{};
}

// A directory that has become private does so before it gets new files. One that is read-only must let its owner in.
Task<Status> Applier::PrepareDirectory(Plan::Directory& directory) {
  if (!directory.found || !directory.touched) co_return Status{};
  uint32_t mode = directory.found.mode;
  if (directory.wanted && directory.differs) {
    CO_TRY(co_await SetAttributes(directory.wanted, directory.found.inode));
    mode = directory.wanted.mode;
    ++round_.work->files;
  }
  if (cred_.uid == 0 || (mode & S_IRWXU) == S_IRWXU) co_return Status{};
  client::AttrChange change;
  change.mode = mode | S_IRWXU;
  CO_TRY(co_await engine_.SetAttr(cred_, directory.found.inode, change));
  co_return Status{};
}

Task<Status> Applier::RemoveDirectory(Plan::Directory& directory) {
  if (directory.wanted || !directory.found) co_return Status{};
  CO_TRY(co_await engine_.Rmdir(cred_, directory.parent->found.inode, directory.path.last()));
  ++round_.work->files;
  co_return Status{};
}

Task<Status> Applier::MakeDirectory(Plan::Directory& directory) {
  if (!directory.wanted || directory.found) co_return Status{};
  CO_TRY_ASSIGN(const client::Attr made,
                co_await engine_.Mkdir(cred_, directory.parent->found.inode, directory.path.last(),
                                       client::kUnfinishedDirectoryMode));
  directory.found.inode = made.inode;
  ++round_.work->files;
  co_return Status{};
}

Task<Status> Applier::FinishDirectory(Plan::Directory& directory) {
  if (!directory.wanted || !directory.touched) co_return Status{};
  co_return co_await SetAttributes(directory.wanted, directory.found.inode);
}

// The plan may be hours old. Without an inode if the name was free.
Task<Result<client::Attr>> Applier::FindUnchanged(const Plan::Name& name) {
  CO_TRY(round_.GoesOn());
  if (!name.found) co_return client::Attr{};
  const Result<client::Attr> now = co_await engine_.Lookup(cred_, name.directory->found.inode, name.name);
  if (!now && !IsGone(now.error())) co_return now;
  if (now && now->inode == name.found && now->size == name.size && now->mtime_ns == name.mtime_ns) co_return now;
  co_return Fail(ErrorCode::kBusy, "somebody has just changed it; stop what writes to the target");
}

Task<Status> Applier::Remove(const Plan::Name& name) {
  return removals_.Run(name.found, [this, &name] { return TryRemove(name); });
}

Task<Status> Applier::TryRemove(const Plan::Name& name) {
  CO_TRY_ASSIGN(const client::Attr present, co_await FindUnchanged(name));
  CO_TRY(co_await engine_.Unlink(cred_, name.directory->found.inode, name.name, &present));
  ++round_.work->files;
  co_return Status{};
}

Task<Status> Applier::PutInPlace(const Plan::Name& name) {
  return removals_.Run(name.found, [this, &name] { return TryPutInPlace(name); });
}

Task<Status> Applier::TryPutInPlace(const Plan::Name& name) {
  const std::string part = round_.PartName(name.name);
  CO_TRY_ASSIGN(const client::Attr present, co_await FindUnchanged(name));
  CO_TRY(co_await RenameOver(shared_, name.directory->found.inode, part, name.name, present));
  ++round_.work->files;
  co_return Status{};
}

// A quota counts both a file and the one that will replace it.
Task<Status> Applier::MakeOrPutOff(Plan::File& file) {
  const Status made = co_await Make(file, cred_);
  if (made || made.error().code != ErrorCode::kQuota || file.copy) co_return made;
  over_quota_.push_back(&file);
  if (!std::exchange(file.part, {})) co_return Status{};
  const std::string part = round_.PartName(file.name.name);
  CO_TRY(co_await engine_.Unlink(cred_, file.name.directory->found.inode, part));
  co_return Status{};
}

// One file at a time, so the quota is exceeded by at most that one's old version.
Task<Status> Applier::MakeWithinQuota(Plan::File& file) {
  std::vector<InodeId> old(1, file.name.found);
  for (const Plan::Name& link : file.links) old.push_back(link.found);
  std::erase(old, InodeId());
  const uint64_t bytes = file.wanted.IsRegular() ? file.wanted.size : 0;
  // The file that was replaced last counts until the metaserver hears that it is closed. A refusal waits for that.
  CO_TRY(co_await MakeOrPutOff(file));
  if (file.copy) co_return Status{};
  CO_TRY_ASSIGN(const bool fits, co_await FitsInstead(shared_, file.name.directory->found.inode, bytes, old));
  if (!fits) co_return Fail(ErrorCode::kQuota);
  const client::Cred maker = WithOverdraft(cred_);
  co_return co_await Make(file, maker);
}

Task<Status> Applier::Make(Plan::File& file, const client::Cred& maker) {
  if (!file.copy) {
    CO_TRY(co_await MakePart(file, maker));
    CO_TRY(co_await SetAttributes(file.wanted, file.part));
    CO_TRY(co_await PutInPlace(file.name));
    file.copy = file.part;
  }
  co_return co_await round_.ForEach(file.links.size(), kFilesInFlight,
                                    [&](size_t i) { return AddLink(file.copy, file.links[i]); });
}

Task<Status> Applier::MakePart(Plan::File& file, const client::Cred& maker) {
  const InodeId directory = file.name.directory->found.inode;
  const std::string part = round_.PartName(file.name.name);
  const Item& wanted = file.wanted;
  client::Opened made;
  if (S_ISLNK(wanted.mode)) {
    CO_TRY_ASSIGN(const std::string text, co_await round_.source.Readlink(wanted.inode));
    CO_TRY_ASSIGN(made.attr, co_await engine_.Symlink(maker, directory, part, text));
  } else if (!wanted.IsRegular()) {
    const uint32_t mode = (wanted.mode & S_IFMT) | client::kUnfinishedFileMode;
    CO_TRY_ASSIGN(made.attr, co_await engine_.Mknod(maker, directory, part, mode, wanted.rdev));
  } else if (file.part) {
    CO_TRY_ASSIGN(made, co_await engine_.Open(maker, file.part, O_RDWR));
  } else {
    CO_TRY_ASSIGN(
        made, co_await engine_.Create(maker, directory, part, client::kUnfinishedFileMode, O_RDWR | O_CREAT | O_EXCL));
  }
  file.part = made.attr.inode;
  if (!made.handle) co_return Status{};
  const Status sent = co_await SendBytes(round_, wanted, made, file.seed, file.twins);
  const Status closed = co_await round_.target.Close(made);
  co_return sent ? closed : sent;
}

Task<Status> Applier::AddLink(InodeId copy, const Plan::Name& name) {
  const std::string part = round_.PartName(name.name);
  CO_TRY(co_await engine_.Link(cred_, copy, name.directory->found.inode, part));
  co_return co_await PutInPlace(name);
}

Task<Status> Applier::SetAttributes(const Item& wanted, InodeId copy) {
  CO_TRY_ASSIGN(const Item now, co_await round_.target.Stat(copy));
  CO_TRY_ASSIGN(const XattrMap xattrs, co_await round_.source.Xattrs(wanted));
  CO_TRY_ASSIGN(const XattrMap had, co_await round_.target.Xattrs(now));  // a new file may have inherited an ACL
  // A change of owner takes capabilities and set-ID bits away, and changing user.* needs the permission to write.
  client::AttrChange first, last;
  if (now.uid != wanted.uid) first.uid = wanted.uid;
  if (now.gid != wanted.gid) first.gid = wanted.gid;
  if (cred_.uid != 0 && xattrs != had && !(now.mode & S_IWUSR)) first.mode = now.mode | S_IWUSR;
  if (first.uid || first.gid || first.mode) {
    CO_TRY(co_await engine_.SetAttr(cred_, copy, first));
  }
  for (const auto& [name, value] : had) {
    if (xattrs.contains(name)) continue;
    CO_TRY(co_await engine_.RemoveXattr(cred_, copy, name));
  }
  for (const auto& [name, value] : xattrs) {
    if (const auto old = had.find(name); old != had.end() && old->second == value) continue;
    CO_TRY(co_await engine_.SetXattr(cred_, copy, name, value, 0));
  }
  if (!S_ISLNK(wanted.mode)) last.mode = wanted.mode & 07777;
  last.atime_ns = wanted.atime_ns;
  last.mtime_ns = wanted.mtime_ns;
  CO_TRY(co_await engine_.SetAttr(cred_, copy, last));
  co_return Status{};
}

}  // namespace

Task<Status> ApplyPlan(Round& round, Plan& plan) {
  Applier applier(round, plan);
  co_return co_await applier.Run();
}

}  // namespace shoal::api_internal::mirror
