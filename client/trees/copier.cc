#include "client/trees/copier.h"

#include <fmt/format.h>

#include <algorithm>

#include "client/trees/copied.h"
#include "client/trees/data_copy.h"
#include "client/trees/same_file.h"

namespace shoal::trees {
namespace {

// The mode of a directory that is still being filled. The sticky bit tells a later run that it is an unfinished copy,
// and not a private directory that was there before.
constexpr uint32_t kUnfinishedCopyMode = client::kUnfinishedDirectoryMode | S_ISVTX;

}  // namespace

// The length of the work queue limits how far listing runs ahead of copying. Running far ahead gives the totals early,
// but more of the listed files are gone by the time they are copied.
Copier::Copier(CopyListener& listener, FileTree& from, FileTree& to, const CopyOptions& options, const CopyMark& mark,
               const std::atomic<bool>& stop)
    : listener_(listener),
      from_(from),
      to_(to),
      options_(options),
      mark_(mark),
      stop_(stop),
      pool_("copy", options.exclusive ? options.jobs : WorkQueue::kDefaultLimit, options.jobs, {}) {}

Copier::~Copier() = default;

bool Copier::Refuse(const Node& source, ErrorCode code, const std::string& message) {
  listener_.Failed(from_.Shown(source), {code, message});
  return false;
}

bool Copier::Failed(const std::string& what, const Where& where, const Error& error) {
  if (MayPass(error)) unfinished_ = true;
  listener_.Failed(where.Shown(), Said(what, where, error));
  return false;
}

// ---- the sources that the caller names ----

Result<std::optional<Node>> Copier::LookAt(const Target& target) {
  if (options_.exclusive) return std::nullopt;  // no lookup is needed: creating the name fails if it exists
  Result<Node> there = to_.Child(*target.directory, target.name);
  if (there) return std::move(*there);
  if (there.error().code == ErrorCode::kNotFound) return std::nullopt;
  Failed("cannot stat", To(target), there.error());
  return Fail(std::move(there).error());
}

bool Copier::Copy(const Node& source, const Target& target) {
  if (mark_.resumed() && !std::exchange(looked_for_parts_, true)) {
    for (const Node& node : to_.List(*target.directory).value_or(std::vector<Node>())) {
      if (mark_.IsOwn(node.Name())) parts_.push_back({target.directory, node.Name()});
    }
  }
  if (source.IsDirectory() && options_.recursive && IsAbove(source, *target.directory)) {
    return Refuse(
        source, ErrorCode::kInvalidArgument,
        fmt::format("cannot copy a directory, '{}', into itself, '{}'", from_.Shown(source), To(target).Shown()));
  }
  const Result<std::optional<Node>> there = LookAt(target);
  if (!there || !Copy(source, target, *there ? &**there : nullptr)) return false;
  CopyPending();
  return true;
}

void Copier::CopyContents(const Node& source, const std::shared_ptr<const Node>& directory) {
  if (IsAbove(source, *directory)) {
    Refuse(source, ErrorCode::kInvalidArgument,
           fmt::format("cannot copy a directory, '{}', into itself, '{}'", from_.Shown(source), to_.Shown(*directory)));
    return;
  }
  if (options_.all_directories) {
    // Look up ".", as the directory's own path may end with a symbolic link.
    contents_ = Filled{source, std::make_shared<const Node>(to_.Child(*directory, ".").value_or(*directory))};
    Reopen(*contents_->copy);
  }
  pending_.push_back({source, directory, true, false});
  CopyPending();
}

bool Copier::CopyStream(OpenFile& in, const Node& source, const Target& target, uint32_t mode) {
  const Result<std::optional<Node>> there = LookAt(target);
  if (!there) return false;
  const std::optional<Slot> slot = Admit(source, true, target, *there ? &**there : nullptr);
  if (!slot) return false;
  ++found_files_;
  End(FillFromStream(in, source, *slot, mode), source, slot->target);
  return true;
}

// ---- directories ----

bool Copier::IsAbove(const Node& source, const Node& directory) {
  if (above_.empty() || !above_.front().IsSame(directory)) {
    above_ = {directory};
    for (;;) {
      Result<Node> up = to_.Child(above_.back(), "..");
      if (!up || up->IsSame(above_.back())) break;
      above_.push_back(std::move(*up));
    }
  }
  return std::ranges::any_of(above_, [&](const Node& node) { return SameFile(from_, source, to_, node); });
}

bool Copier::MakeDirectory(const Node& source, const Target& target, const Node* there) {
  const Where from = From(source), to = To(target);
  if (!options_.recursive)
    return Refuse(source, ErrorCode::kIsDirectory,
                  fmt::format("-r not specified; omitting directory '{}'", from.Shown()));
  if (there && !there->IsDirectory()) {
    return Refuse(source, ErrorCode::kNotDirectory,
                  fmt::format("cannot overwrite non-directory '{}' with directory '{}'", to.Shown(), from.Shown()));
  }
  if (there && SameFile(from_, source, to_, *there)) {
    return !options_.keep &&
           Refuse(source, ErrorCode::kExists, fmt::format("'{}' and '{}' are the same file", from.Shown(), to.Shown()));
  }
  // Refuse a source directory that is the copy being made. A mount point can lead the walk there, which the earlier
  // check of the target's ancestors (IsAbove) does not detect.
  if (top_ && SameFile(from_, source, to_, *top_)) {
    return Refuse(source, ErrorCode::kInvalidArgument,
                  fmt::format("cannot copy a directory, '{}', into itself, '{}'", from.Shown(), to.Shown()));
  }
  Result<Node> made = there ? Result<Node>(*there) : to_.Mkdir(*target.directory, target.name, kUnfinishedCopyMode, 0);
  if (!made) return Failed("cannot create directory", to, made.error());
  if (const auto change = ChangeToFill(made->attr); change && !there) {
    if (Status set = to_.SetAttr(*made, *change); !set) return Failed("cannot set the mode of", to, set.error());
  }
  const auto copy = std::make_shared<const Node>(std::move(*made));
  if (!there) {
    ++made_directories_;
    listener_.Made(source, *copy);
  }
  if (!there || GetsAttributes(source, *there)) {
    if (there) Reopen(*there);
    const auto [place, fresh] = directory_places_.try_emplace({copy->device, copy->attr.inode}, directories_.size());
    if (fresh || !there) directories_.push_back({source, copy});
    // If several sources merge into one directory, it gets the last one's attributes.
    else if (options_.all_directories) directories_[place->second].source = source;
  }
  // In "cp -r a/b/. a", the source a/b/b is copied into a/b, which is itself the top source directory. Fill such a
  // target last, so that a/b/f is copied before a/b/b/f overwrites it.
  if (there && top_ && SameFile(from_, source_top_, to_, *there)) {
    pending_.push_front({source, copy, true, true});
  } else {
    pending_.push_back({source, copy, there != nullptr, false});
  }
  return true;
}

// Returns whether the existing directory `there` gets the attributes of `source`. On resuming, it does if the earlier
// run seems to have made it: it still has the unfinished mode, or already has the source's mode and mtime.
bool Copier::GetsAttributes(const Node& source, const Node& there) const {
  if (options_.all_directories) return true;
  const client::Attr &from = source.attr, &to = there.attr;
  const bool completed = (to.mode & 0777) == (from.mode & 0777) && to.mtime_ns == from.mtime_ns;
  return mark_.resumed() && (completed || (to.mode & 01777) == kUnfinishedCopyMode);
}

// On resuming, makes `directory` writable again, as the earlier run may have given it a read-only mode. A failure is
// ignored here: copying files into the directory will report it.
void Copier::Reopen(const Node& directory) {
  if (const auto change = ChangeToFill(directory.attr); change && mark_.resumed())
    (void)to_.SetAttr(directory, *change);
}

void Copier::CopyPending() {
  while (!pending_.empty() && !stop_) {
    const Pending next = std::move(pending_.back());
    pending_.pop_back();
    if (next.is_source) Settle();
    if (!top_ || next.is_source) source_top_ = next.source;
    if (!top_) top_ = next.copy;
    CopyNames(next);
  }
  top_.reset();
}

void Copier::CopyNames(const Pending& directory) {
  Result<std::vector<Node>> nodes = from_.List(directory.source);
  if (!nodes) return void(Failed("cannot access", From(directory.source), nodes.error()));
  std::map<std::string, Node> there;
  if (directory.existed) {
    Result<std::vector<Node>> found = to_.List(*directory.copy);
    if (!found) return void(Failed("cannot access", {&to_, directory.copy->path}, found.error()));
    for (Node& node : *found) {
      std::string name = node.Name();
      if (mark_.IsOwn(name)) parts_.push_back({directory.copy, name});
      there.emplace(std::move(name), std::move(node));
    }
  }
  for (const Node& node : *nodes) {
    const std::string name = node.Name();
    if (mark_.IsOwn(name)) continue;
    listener_.Listed(directory.source, node);
    const auto known = there.find(name);
    Copy(node, {directory.copy, name}, known == there.end() ? nullptr : &known->second);
  }
}

// ---- files, links and special files ----

bool Copier::Copy(const Node& source, const Target& target, const Node* there) {
  if (stop_) return false;
  if (source.IsDirectory()) return MakeDirectory(source, target, there);
  const std::optional<Slot> slot = Admit(source, source.IsFile(), target, there);
  if (!slot) return false;
  Begin(source, *slot);
  if (slot->through_link) Settle();
  return true;
}

std::optional<Copier::Slot> Copier::Admit(const Node& source, bool bytes, const Target& target, const Node* there) {
  if (!there) return Slot{target, std::nullopt, false};
  if (options_.lenient && !there->IsDirectory()) return Slot{target, *there, false};
  if (!bytes || !there->IsLink()) {
    if (!MayReplace(source, target, *there)) return std::nullopt;
    return Slot{target, *there, false};
  }
  // The target is a symbolic link, and may lead to a file that is still being copied. Wait for all copies first.
  Settle();
  Result<Node> behind = to_.Find(target.Path().Text(), true);
  if (!behind && behind.error().code == ErrorCode::kNotFound) {
    Refuse(source, ErrorCode::kNotFound, fmt::format("not writing through dangling symlink '{}'", To(target).Shown()));
    return std::nullopt;
  }
  if (behind && !MayReplace(source, target, *behind)) return std::nullopt;
  Result<Spot> spot = behind ? FollowLinks(to_, {*target.directory, target.name}) : Result<Spot>(Fail(behind.error()));
  if (!spot) {
    Failed("cannot stat", To(target), spot.error());
    return std::nullopt;
  }
  return Slot{{std::make_shared<const Node>(std::move(spot->directory)), spot->name}, std::move(*behind), true};
}

bool Copier::MayReplace(const Node& source, const Target& target, const Node& there) {
  if (options_.keep) return false;
  const Where from = From(source), to = To(target);
  // LeadsTo below checks whether the source, a symbolic link, resolves to the target. It may do so through a link that
  // is still being copied, so wait for the copies in progress first.
  if (source.IsLink() && !there.IsLink()) Settle();
  const Result<bool> leads = LeadsTo(from_, source, to_, there);
  if (!leads) return Failed("cannot stat", from, leads.error());
  if (*leads || SameFile(from_, source, to_, there)) {
    // If the target is another hard link to the same symbolic link, it is as good as a copy: skip it without an error.
    if (there.IsLink() && !SameName(from_, source.path.Text(), to_, {*target.directory, target.name})) return false;
    return Refuse(source, ErrorCode::kExists, fmt::format("'{}' and '{}' are the same file", from.Shown(), to.Shown()));
  }
  if (there.IsDirectory()) {
    return Refuse(source, ErrorCode::kIsDirectory,
                  fmt::format("cannot overwrite directory '{}' with non-directory '{}'", to.Shown(), from.Shown()));
  }
  const bool alike = options_.recursive && (source.attr.mode & S_IFMT) == (there.attr.mode & S_IFMT);
  if (there.IsFile() || there.IsLink() || alike) return true;
  return Refuse(source, ErrorCode::kExists,
                fmt::format("'{}' is a device, pipe or socket: it is not replaced", to.Shown()));
}

void Copier::Begin(const Node& source, const Slot& slot) {
  ++found_files_;
  if (source.IsFile()) found_bytes_ += source.attr.size;
  std::shared_ptr<First> first;
  if (options_.recursive && source.attr.nlink > 1) {
    std::shared_ptr<First>& known = first_names_[{source.device, source.attr.inode}];
    if (known) {
      links_.push_back({source, known, slot.target, slot.there.has_value()});
      if (source.IsFile()) bytes_before_ += source.attr.size;
      return;
    }
    first = known = std::make_shared<First>(First{slot.target, std::nullopt});
  }
  if (source.IsFile() && slot.there && mark_.IsDone(source.attr, slot.there->attr)) {
    return pool_.PushWhenRoom([this, source, slot, first] {
      std::optional<Node> copy = CheckCopy(source, *slot.there, slot.target);
      if (first) first->copy = std::move(copy);
    });
  }
  pool_.PushWhenRoom([this, source, target = slot.target, first] {
    std::optional<Node> copy = CopyNow(source, target);
    if (first) first->copy = std::move(copy);
  });
}

}  // namespace shoal::trees
