// Copier: the work of the worker threads, and the final steps (hard links and directory attributes).
#include <fmt/format.h>

#include <algorithm>

#include "client/trees/copied.h"
#include "client/trees/copier.h"
#include "client/trees/data_copy.h"
#include "common/cluster/acl.h"

namespace shoal::trees {

void Copier::CountBefore(const Node& source) {
  ++files_before_;
  bytes_before_ += source.attr.size;
}

// Accepts the copy `there` that an interrupted run has made, or copies the file again. If a power cut may have happened
// since, the bytes are compared first: the name and attributes may have survived without them.
std::optional<Node> Copier::CheckCopy(Node source, Node there, const Target& target) {
  bool whole = !mark_.doubtful();
  if (!whole) {
    const Result<std::unique_ptr<OpenFile>> in = from_.Open(source), copy = to_.Open(there);
    whole = in && copy && SameUntil(**in, **copy, source.attr.size, stop_) == source.attr.size;
  }
  if (!whole) return CopyNow(source, target);
  CountBefore(source);
  return there;
}

std::optional<Node> Copier::CopyNow(const Node& source, const Target& target) {
  Result<Node> copy = source.IsFile() ? CopyFile(source, target) : CopySpecial(source, target);
  End(copy ? Status() : Fail(copy.error()), source, target);
  if (!copy) return std::nullopt;
  return std::move(*copy);
}

void Copier::End(const Status& done, const Node& source, const Target& target) {
  if (done) {
    ++files_;
    listener_.Copied(From(source), To(target));
    return;
  }
  if (MayPass(done.error())) unfinished_ = true;
  if (done.error().code != ErrorCode::kCancelled) Refuse(source, done.error().code, done.error().message);
}

Result<Node> Copier::CopyFile(Node source, const Target& target) {
  if (stop_) return Fail(ErrorCode::kCancelled);
  Result<std::unique_ptr<OpenFile>> in = from_.Open(source);
  if (!in) {
    if (from_.HasBareErrors()) return Fail(in.error());
    return Fail(in.error().code, fmt::format("cannot open '{}' for reading: {}", from_.Shown(source), Why(in.error())));
  }
  const std::string part_name = mark_.PartName(target.name, source.attr);
  Result<FileTree::Created> part = to_.Create(*target.directory, part_name);
  if (!part) return Fail(Said("cannot create regular file", To(target), part.error()));
  listener_.Made(source, part->node);
  Status done = options_.clone ? FillByCloning(**in, *part->file, target) : Fill(source, **in, *part, target);
  // Set the attributes only after the data, because a write clears security.capability.
  if (done) done = KeepAttributes(from_, source, part->node);
  if (done) {
    if (Status closed = part->file->Close(); !closed) done = Fail(Said("error writing", To(target), closed.error()));
  }
  if (done) done = Publish(part_name, target);
  if (done) return std::move(part->node);
  const bool goes_on = !options_.exclusive && MayPass(done.error()) && source.attr.size > DataCopy::kSegment;
  if (!goes_on) (void)to_.Remove(*target.directory, part_name, false);
  return Fail(std::move(done).error());
}

Status Copier::Fill(const Node& source, OpenFile& in, FileTree::Created& part, const Target& target) {
  constexpr uint64_t kSegment = DataCopy::kSegment;
  const Where from = From(source), to = To(target);
  const uint64_t size = source.attr.size, there = part.node.attr.size;
  // The interrupted run may not have verified the last segment that it wrote, so resume at the start of that segment.
  uint64_t begin = mark_.resumed() && there > 0 ? (there - 1) / kSegment * kSegment : 0;
  if (mark_.doubtful()) begin = SameUntil(in, *part.file, begin, stop_) / kSegment * kSegment;
  if (stop_) return Fail(ErrorCode::kCancelled);
  if (!part.made) {
    if (Status cut = part.file->Truncate(begin); !cut) return Fail(Said("cannot truncate", to, cut.error()));
  }
  bytes_before_ += begin;
  const bool sparse = source.attr.allocated_bytes < size;
  DataCopy data(in, from, *part.file, to, options_.verify, moved_, stop_);
  const bool unknown = size == 0 && from_.Id().empty();  // a local file of size 0 may still have contents, as in /proc
  TRY_ASSIGN(const uint64_t end, data.Run(begin, unknown ? DataCopy::kToTheEnd : size, sparse));
  if (sparse) {  // set the size, as the file may end with a hole
    if (Status cut = part.file->Truncate(end); !cut) return Fail(Said("error writing", to, cut.error()));
  }
  Result<client::Attr> now = in.Stat();
  if (!options_.lenient && now && (now->size != size || now->mtime_ns != source.attr.mtime_ns)) {
    Refuse(source, ErrorCode::kBusy,
           fmt::format("'{}' was changed while it was copied: the copy may be of neither state", from.Shown()));
  }
  return {};
}

Status Copier::FillByCloning(OpenFile& in, OpenFile& part, const Target& target) {
  const Result<uint64_t> cloned = in.CloneTo(part);
  if (!cloned) return Fail(Said("failed to clone", To(target), cloned.error()));
  moved_ += *cloned;
  return {};
}

// Copies the stream `in` to a temporary file, and renames that to the target. A stream has no attributes, so the new
// file gets those of the file that it replaces, if any.
Status Copier::FillFromStream(OpenFile& in, const Node& source, const Slot& slot, uint32_t mode) {
  const Target& target = slot.target;
  const std::string part_name = mark_.PartName(target.name, {});
  const Where to = To(target);
  Result<FileTree::Created> part = to_.Create(*target.directory, part_name);
  if (!part) return Fail(Said("cannot create regular file", to, part.error()));
  const auto fill = [&]() -> Status {
    if (!part->made) return Fail(ErrorCode::kExists, "'" + to.Shown() + "' is being copied by another process");
    DataCopy data(in, From(source), *part->file, to, options_.verify, moved_, stop_);
    TRY(data.Run(0, DataCopy::kToTheEnd, false));
    client::AttrChange change;
    change.mode = mode;
    for (const auto& [name, value] : to_.ReadXattrs(*target.directory).value_or(client::Xattrs())) {
      if (name == kDefaultAcl) change.mode = 0666 & AclToMode(value);
    }
    if (slot.there) {
      TRY(KeepAttributes(to_, *slot.there, part->node, false));
    } else if (Status set = to_.SetAttr(part->node, change); !set) {
      return Fail(Said("cannot set the attributes of", to, set.error()));
    }
    if (Status closed = part->file->Close(); !closed) return Fail(Said("error writing", to, closed.error()));
    return Publish(part_name, target);
  };
  Status done = fill();
  if (!done) (void)to_.Remove(*target.directory, part_name, false);
  return done;
}

Status Copier::Publish(const std::string& part_name, const Target& target) {
  const Node& directory = *target.directory;
  Status renamed = to_.Rename(directory, part_name, directory, target.name, !options_.keep && !options_.exclusive);
  if (!renamed && options_.keep) {
    const ErrorCode code = renamed.error().code;
    // Another process has created the target meanwhile, and it must be kept. Discard our temporary copy.
    if (code == ErrorCode::kExists) return to_.Remove(directory, part_name, false);
    // Some file systems, such as NFS, don't support RENAME_NOREPLACE. Use a plain rename there.
    if (code == ErrorCode::kInvalidArgument) renamed = to_.Rename(directory, part_name, directory, target.name, true);
  }
  if (!renamed) return Fail(Said("cannot create", To(target), renamed.error()));
  return {};
}

Result<Node> Copier::CopySpecial(const Node& source, const Target& target) {
  if (stop_) return Fail(ErrorCode::kCancelled);
  const Where from = From(source), to = To(target);
  std::string link;
  if (source.IsLink()) {
    Result<std::string> read = from_.Readlink(source);
    if (!read) return Fail(Said("cannot read symbolic link", from, read.error()));
    link = std::move(*read);
  }
  // As with a regular file, create it under a temporary name and rename it, so that an existing target stays until it
  // is replaced.
  const std::string part = mark_.PartName(target.name, source.attr);
  const auto make = [&] {
    return source.IsLink() ? to_.Symlink(*target.directory, part, link)
                           : to_.Mknod(*target.directory, part, source.attr);
  };
  Result<Node> made = make();
  if (!made && made.error().code == ErrorCode::kExists && to_.Remove(*target.directory, part, false)) made = make();
  if (!made) {
    return Fail(Said(source.IsLink() ? "cannot create symbolic link" : "cannot create special file", to, made.error()));
  }
  Status done = KeepAttributes(from_, source, *made);
  if (done) done = Publish(part, target);
  if (done) return made;
  (void)to_.Remove(*target.directory, part, false);
  return Fail(std::move(done).error());
}

Status Copier::TakeStep(const Node& copy, const client::AttributeStep& step) {
  using enum client::AttributeStep::Kind;
  if (step.kind == kChange) return to_.SetAttr(copy, step.change);
  return step.kind == kSetXattr ? to_.SetXattr(copy, step.name, step.value) : to_.RemoveXattr(copy, step.name);
}

// Gives `copy` the attributes of `original`, which is in `tree`.
Status Copier::KeepAttributes(FileTree& tree, const Node& original, const Node& copy, bool with_times) {
  const Where to{&to_, copy.path};
  Result<FileTree::Xattrs> wanted = tree.ReadXattrs(original), has = to_.ReadXattrs(copy);
  if (!wanted) return Fail(Said("cannot read the extended attributes of", {&tree, original.path}, wanted.error()));
  if (!has) return Fail(Said("cannot read the extended attributes of", to, has.error()));
  // Ignore the copy's user.* attributes, so that an existing directory keeps those that the original lacks.
  std::erase_if(*has, [](const auto& one) { return one.first.starts_with("user."); });
  client::Attributes model{original.attr, *wanted};
  // `with_times` is false when `original` is the old file being replaced by data from a stream. The new contents must
  // not inherit that file's capabilities.
  if (!with_times) std::erase_if(model.xattrs, [](const auto& one) { return one.first == "security.capability"; });
  if (const uint32_t caller = to_.Caller().uid; options_.exact && caller != 0 && model.attr.uid != caller) {
    model.attr.uid = caller;
    model.attr.mode &= ~static_cast<uint32_t>(S_ISUID | S_ISGID);
  }
  const client::Keep most = options_.exact ? client::Keep::kAll : client::Keep::kPermitted;
  for (const client::Keep keep : {most, client::Keep::kWithoutOwner}) {
    client::AfterStep next = client::AfterStep::kGoOn;
    for (const client::AttributeStep& step : StepsToCopy(model, {copy.attr, *has}, to_.Caller(), keep, with_times)) {
      const Status done = TakeStep(copy, step);
      if (!done) next = AfterFailed(step, done.error().code, keep);
      if (next == client::AfterStep::kAgainWithoutOwner) break;
      if (next == client::AfterStep::kGoOn) continue;
      if (options_.exact && done.error().code == ErrorCode::kNotPermitted)
        return Fail(ErrorCode::kNotPermitted, "its copy can't get the same group and attributes: move it as root");
      const std::string what = step.name.empty() ? "the attributes" : "the extended attribute " + step.name;
      return Fail(Said("cannot set " + what + " of", to, done.error()));
    }
    if (next == client::AfterStep::kGoOn) break;
  }
  return {};
}

// ---- hard links and final steps ----

void Copier::MakeLink(const Name& link) {
  First& first = *link.first;
  Result<Node> now = Fail(ErrorCode::kNotFound);
  if (first.copy) now = to_.Child(*first.target.directory, first.target.name);
  // If the file's first copy has failed or has since been replaced, there is nothing to link to. Copy the file under
  // this name instead.
  if (!now || !now->IsSame(*first.copy) || (!options_.exclusive && now->attr.size != link.source.attr.size)) {
    first = {link.name, CopyNow(link.source, link.name)};
    return;
  }
  if (link.replaces) {
    Result<Node> there = to_.Child(*link.name.directory, link.name.name);
    if (there && there->IsSame(*now)) return;
  }
  if (Status linked = LinkTo(*now, link.name, link.replaces); !linked)
    return void(Failed("cannot create hard link", To(link.name), linked.error()));
  ++files_;
}

// Makes `name` a hard link to `first`. With `replaces`, it links under a temporary name and renames, so that the name
// never goes missing.
Status Copier::LinkTo(const Node& first, const Target& name, bool replaces) {
  if (!replaces) return to_.Link(first, *name.directory, name.name);
  const std::string part = mark_.PartName(name.name, first.attr);
  (void)to_.Remove(*name.directory, part, false);  // an interrupted run may have left this name
  TRY(to_.Link(first, *name.directory, part));
  Status renamed = to_.Rename(*name.directory, part, *name.directory, name.name, true);
  if (!renamed) (void)to_.Remove(*name.directory, part, false);
  return renamed;
}

void Copier::Settle() {
  pool_.WaitUntilIdle();
  for (const Name& link : std::exchange(links_, {})) {
    if (!stop_) MakeLink(link);
  }
}

bool Copier::Finish() {
  found_all_ = true;
  Settle();
  // Remove leftover temporary files now, as doing it later would change the directories' times.
  if (!stop_ && !unfinished_) {
    for (const Target& part : parts_) (void)to_.Remove(*part.directory, part.name, false);
  }
  // Set the attributes of subdirectories before those of their parents, whose final mode may deny us access.
  for (auto filled = directories_.rbegin(); filled != directories_.rend() && !stop_; ++filled) Complete(*filled);
  return !stop_ && !unfinished_;
}

void Copier::FinishContents() {
  if (contents_ && !stop_) Complete(*contents_);
}

void Copier::Complete(const Filled& directory) {
  const Status kept = KeepAttributes(from_, directory.source, *directory.copy);
  if (!kept) Refuse(directory.source, kept.error().code, kept.error().message);
}

}  // namespace shoal::trees
