// Turns a mirror's plan into a TreePlan, and applies that with the source's files as originals.
#include <algorithm>

#include "client/changes/tree_plan.h"
#include "client/mirror/mirror_clones.h"

namespace shoal::api_internal::mirror {
namespace {

// Supplies ApplyPlan with the files and attributes of the mirror's source. Lives in the coroutine that applies the
// plan, on the target's loop.
class SourceOriginals final : public Originals {
 public:
  SourceOriginals(Round& round, const Comparison& comparison) : round_(round), clones_(round, comparison) {}
  void TakeOver(Plan& plan);
  TreePlan& plan() { return plan_; }

  Status GoesOn() const override { return round_.GoesOn(); }
  Task<Status> CheckUnchanged(const client::Attr& planned, const client::Attr& now) override;
  Task<Result<client::Xattrs>> XattrsOf(const client::Attr& original) override {
    return round_.source.Xattrs(original);
  }
  std::string TemporaryNameFor(const std::string& name) const override { return round_.PartName(name); }
  Task<Result<InodeId>> MakeDirectory(const client::Attr& original, InodeId parent, const std::string& name) override;
  Task<Result<InodeId>> MakeFile(const client::Cred& maker, size_t file, InodeId parent,
                                 const std::string& name) override;

 private:
  // The fields of a Plan::File that TreePlan::File lacks.
  struct Content {
    Baseline baseline;
    InodeId seed, part;
    size_t part_beside = 0;  // index in TreePlan::names; the partial copy `part` is in that name's directory
  };

  void AddDirectory(const Plan::Directory& directory, size_t depth);
  TreePlan::Name& AddName(const Plan::Name& name, const Item& wanted);
  Task<Status> MakePart(const client::Cred& maker, const Item& wanted, Content& content, InodeId parent,
                        const std::string& name);

  Round& round_;
  client::Engine& engine_ = round_.target.engine;
  CloneFamilies clones_;
  TreePlan plan_;
  std::deque<Content> contents_;  // indexed like TreePlan::files
  std::unordered_map<const Plan::Directory*, size_t> directories_;
};

void SourceOriginals::TakeOver(Plan& plan) {
  for (size_t depth = 0; depth < plan.levels.size(); ++depth) {
    for (const Plan::Directory& directory : plan.levels[depth]) {
      if (directory.wanted || directory.found) AddDirectory(directory, depth);
    }
  }
  for (; !plan.removals.empty(); plan.removals.pop_front()) AddName(plan.removals.front(), Item());
  for (; !plan.files.empty(); plan.files.pop_front()) {
    Plan::File& file = plan.files.front();
    if (!file.copy) file.links.insert(file.links.begin(), std::move(file.name));
    TreePlan::File& made = plan_.files.emplace_back();
    made.kept = file.copy;
    made.has_more_names = static_cast<bool>(file.copy);
    for (const Plan::Name& name : file.links) {
      made.names.push_back(plan_.names.size());
      AddName(name, file.wanted).file = contents_.size();
    }
    contents_.push_back({file.baseline, file.seed, file.part, made.names[0]});
  }
  plan = Plan();
}

void SourceOriginals::AddDirectory(const Plan::Directory& directory, size_t depth) {
  const size_t index = directories_[&directory] = plan_.directories.size();
  TreePlan::Directory& added = plan_.directories.emplace_back();
  added.path = directory.path;
  added.directory = directory.parent ? directories_.at(directory.parent) : 0;
  added.from = directory.wanted;
  added.to = directory.found;
  added.depth = depth;
  added.live = directory.found.inode;
  if (directory.wanted && directory.found) {
    added.differs.attributes = directory.differs;
    return;
  }
  (directory.wanted ? added.from_name : added.to_name) = plan_.names.size();
  TreePlan::Name& name = AddName({directory.parent, directory.path.last(), directory.found.inode}, directory.wanted);
  name.to = directory.found;
  (directory.wanted ? name.from_directory : name.to_directory) = index;
}

TreePlan::Name& SourceOriginals::AddName(const Plan::Name& name, const Item& wanted) {
  TreePlan::Name& added = plan_.names.emplace_back();
  added.path = name.Path();
  added.directory = directories_.at(name.directory);
  added.name = name.name;
  added.from = wanted;
  added.from_inode = wanted.origin;
  added.to.inode = added.to_inode = name.found;
  added.to.size = name.size;
  added.to.mtime_ns = name.mtime_ns;
  return added;
}

// Fails with kBusy if a target file has changed since it was planned for, which may have been hours ago.
Task<Status> SourceOriginals::CheckUnchanged(const client::Attr& planned, const client::Attr& now) {
  CO_TRY(round_.GoesOn());
  const bool same_bytes = S_ISDIR(now.mode) || (now.size == planned.size && now.mtime_ns == planned.mtime_ns);
  if (now.inode == planned.inode && same_bytes) co_return Status{};
  co_return Fail(ErrorCode::kBusy, "somebody has just changed it; stop what writes to the target");
}

Task<Result<InodeId>> SourceOriginals::MakeDirectory(const client::Attr&, InodeId parent, const std::string& name) {
  CO_TRY_ASSIGN(const client::Attr made,
                co_await engine_.Mkdir(round_.target.cred, parent, name, client::kUnfinishedDirectoryMode));
  co_return made.inode;
}

// Builds a file's copy in the target under the temporary `name`. After most errors the partial file stays, and the next
// round resumes it.
Task<Result<InodeId>> SourceOriginals::MakeFile(const client::Cred& maker, size_t file, InodeId parent,
                                                const std::string& name) {
  const TreePlan::Name& first = plan_.names[plan_.files[file].names[0]];
  const Item wanted{first.from, first.from_inode};
  Content& content = contents_[file];
  if (content.part && content.part_beside != plan_.files[file].names[0]) {
    const TreePlan::Name& other = plan_.names[content.part_beside];
    const std::string part_name = round_.PartName(other.name);
    content.part = {};
    CO_TRY(co_await engine_.Unlink(round_.target.cred, plan_.directories[other.directory].live, part_name));
  }
  CloneFamilies::Turn turn;
  // If the file is a clone of one that the target already has, start from the target's copy of that relative. Don't if
  // the target has an older version of this very file (`seed`) that matches no known source version (`baseline`): the
  // relative may differ more than that older version does.
  if (wanted.IsRegular() && (!content.seed || content.baseline))
    turn = co_await clones_.Begin(wanted, content.baseline);
  if (turn.baseline) {
    content.baseline = turn.baseline;
    content.seed = turn.baseline.copy;
  }
  Status made = co_await MakePart(maker, wanted, content, parent, name);
  if (made) {  // for an empty file, only this read reveals that the source is unreadable
    const Result<client::Xattrs> xattrs = co_await round_.source.Xattrs(wanted);
    if (!xattrs) made = Fail(xattrs.error());
  }
  clones_.End(turn, made ? Baseline{wanted.inode, content.part} : Baseline());
  if (made) co_return content.part;
  const bool left_out = round_.LeavesOut(wanted, first.path);
  if ((left_out || made.error().code == ErrorCode::kQuota) && std::exchange(content.part, {})) {
    CO_TRY(co_await engine_.Unlink(round_.target.cred, parent, name));
  }
  if (left_out) co_return InodeId();
  co_return Fail(std::move(made).error());
}

Task<Status> SourceOriginals::MakePart(const client::Cred& maker, const Item& wanted, Content& content, InodeId parent,
                                       const std::string& name) {
  client::Opened made;
  if (S_ISLNK(wanted.mode)) {
    CO_TRY_ASSIGN(const std::string text, co_await round_.source.Readlink(wanted.inode));
    CO_TRY_ASSIGN(made.attr, co_await engine_.Symlink(maker, parent, name, text));
  } else if (!wanted.IsRegular()) {
    CO_TRY_ASSIGN(made.attr, co_await MakeSpecialLike(engine_, maker, wanted, parent, name));
  } else if (content.part) {
    CO_TRY_ASSIGN(made, co_await engine_.Open(maker, content.part, O_RDWR));
  } else {
    CO_TRY_ASSIGN(made,
                  co_await engine_.Create(maker, parent, name, client::kUnfinishedFileMode, O_RDWR | O_CREAT | O_EXCL));
  }
  content.part = made.attr.inode;
  if (!made.handle) co_return Status{};
  const Status sent = co_await SendBytes(round_, wanted, made, content.seed, content.baseline);
  const Status closed = co_await round_.target.Close(made);
  co_return sent ? closed : sent;
}

std::unexpected<Error> NotUpdated(const Round& round, const std::string& path, const Error& why) {
  const std::string what = "cannot update " + round.Shown(client::TreePath(path));
  Error error = About(what, why).error();
  if (error.code == ErrorCode::kQuota) error.message = what + ": there is no room for it; raise the target's quota";
  if (error.code == ErrorCode::kCrossDevice)
    error.message = what + ": it has hard links on both sides of a quota; remove the target's quota for one round";
  if (error.code == ErrorCode::kNotEmpty) error.message += "; it has new files, or snapshots of its own";
  if (error.code == ErrorCode::kNotEmpty || error.code == ErrorCode::kExists || error.code == ErrorCode::kBusy)
    error.code = ErrorCode::kStale;
  if (round.target.cred.uid != 0 && (error.code == ErrorCode::kNotPermitted || error.code == ErrorCode::kAccessDenied))
    error.message += "; run the mirror as root";
  return Fail(std::move(error));
}

}  // namespace

Task<Status> ApplyMirrorPlan(Round& round, const Comparison& comparison, Plan& plan) {
  SourceOriginals originals(round, comparison);
  originals.TakeOver(plan);
  if (originals.plan().directories.empty()) co_return Status{};
  const ApplyOptions options{.width = kFilesInFlight, .resumable = true};
  MirrorWork& work = *round.work;
  const Status applied = co_await ApplyPlan(*round.target.place.shared, work, originals.plan(), originals, options);
  if (!applied) co_return NotUpdated(round, "", applied.error());
  if (!work.failures.empty()) co_return NotUpdated(round, work.failures[0].path, work.failures[0].error);
  co_return Status{};
}

}  // namespace shoal::api_internal::mirror
