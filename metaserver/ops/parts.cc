#include "metaserver/ops/parts.h"

#include <fmt/format.h>
#include <linux/capability.h>
#include <sys/stat.h>

#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "common/cluster/posix_rules.h"
#include "common/cluster/service_records.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/file_flags.h"
#include "metaserver/namespace/usage.h"
#include "metaserver/namespace/xattrs.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {

Result<const pb::InodeRecord*> NeedDirectory(const Namespace& ns, View& view, InodeId id, uint32_t access) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (IsGone(inode)) return Fail(ErrorCode::kNotFound, "the directory was removed");  // in which there are no names
  if (!S_ISDIR(inode->mode())) return Fail(ErrorCode::kNotDirectory);
  if (access) {
    TRY(ns.leases.ReadNames(view, view.session(), id));
    if (access & kWrite) {
      TRY(CheckFlags(view, id, *inode, FS_IMMUTABLE_FL));
    }
    TRY(CheckAccess(view.caller(), *inode, access));
  }
  if ((access & kWrite) && inode->nlink() == 0) return Fail(ErrorCode::kNotFound, "the directory was removed");
  return inode;
}

Status CheckMayRemove(View& view, InodeId directory, const pb::InodeRecord& directory_record, InodeId id,
                      const pb::InodeRecord& inode) {
  TRY(CheckSticky(view.caller(), directory_record, inode));
  TRY(CheckFlags(view, directory, directory_record, FS_APPEND_FL));
  return CheckFlags(view, id, inode, FS_IMMUTABLE_FL | FS_APPEND_FL);
}

Status ForgetPlace(View& view, InodeId id, const pb::InodeRecord& inode) {
  if (!S_ISDIR(inode.mode()) || !inode.has_xattrs()) return {};
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, view.GetXattrs(id));
  for (int i = 0; xattrs && i < xattrs->xattrs_size(); ++i) {
    if (IsPlaceXattr(xattrs->xattrs(i).name()) && !xattrs->xattrs(i).value().empty())
      view.Mutable<pb::XattrsRecord>(XattrsKey(id))->mutable_xattrs(i)->clear_value();
  }
  return {};
}

Status CheckEmpty(const View& view, InodeId id, const pb::InodeRecord& directory) {
  if (directory.entries() > 0) return Fail(ErrorCode::kNotEmpty);
  const Area* area = view.areas().Find(id);
  if (!area || area->snapshots.empty()) return {};
  return Fail(ErrorCode::kNotEmpty, "the directory has snapshots: see 'shoal snapshot list'");
}

Status CheckIsInode(const Dentry& entry, uint64_t expected) {
  if (!expected || entry.inode.value == expected) return {};
  return Fail(ErrorCode::kStale,
              fmt::format("the name refers to inode {:x} now, not {:x}", entry.inode.value, expected));
}

Result<const pb::InodeRecord*> MadeBefore(View& view, InodeId id) {
  if (!view.caller().late()) return nullptr;
  return view.GetInode(id);
}

Status CheckSettled(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode, uint64_t change) {
  TRY(ns.leases.CheckUnused(view, view.session(), id, FileUse::kWriting, ErrorCode::kBusy));
  if (view.again() || inode.change() == change) return {};
  return Fail(ErrorCode::kStale, "it was changed meanwhile");
}

Status CheckUnchanged(View& view, const pb::InodeRecord& inode, uint64_t change) {
  // What others did after the lease was lost is newer than what the client did under it. The counter alone can't tell
  // their change from an earlier one of the client that was refused.
  const bool same = inode.change() == change && inode.ctime_ns() <= view.caller().now_ns();
  const bool only_presumed = inode.change() == change + 1 && IsPresumedWrittenBy(view.author(), inode);
  if (!view.caller().late() || same || only_presumed) return {};
  return Fail(ErrorCode::kStale, "another client changed it after this client lost its lease");
}

Result<const pb::InodeRecord*> NeedNamed(View& view, const Dentry& entry, std::string_view name) {
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(entry.inode));
  if (!inode) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("the entry \"{}\" refers to inode {:x}, which does not exist; run 'shoal meta check'", name,
                            entry.inode.value));
  }
  return inode;
}

Status TellAttr(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode, pb::Attr* attr,
                LeaseMode want) {
  if (want == LeaseMode::kExclusive && !view.areas().quotas().empty() && !view.prepaid()) {
    TRY_ASSIGN(const Quotas quotas, QuotasAt(view, id, inode));
    attr->set_quota(quotas.empty() ? 0 : quotas.front());
  }
  TRY(FillAttrAndXattrs(view, view.caller(), id, inode, attr));  // may wait for the disk: so before a lease is given
  attr->set_path_lease(S_ISDIR(inode.mode()) && ns.leases.TellPath(view, view.session(), id));
  TRY_ASSIGN(LeaseMode mode, attr->path_lease() ? LeaseMode::kNone : ns.leases.Tell(view, view.session(), id, want));
  attr->set_lease(static_cast<uint32_t>(mode));
  if (mode == LeaseMode::kNone && !S_ISDIR(inode.mode()) && !view.snapshot()) ns.sessions.AddKnown(view.session(), id);
  return {};
}

Status TellDirectory(const Namespace& ns, View& view, InodeId id, pb::Attr* attr) {
  Leases& leases = ns.leases;
  if (leases.Held(view.session(), id) == LeaseMode::kNone) return {};
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedInode(view, id));
  return TellAttr(ns, view, id, *directory, attr, leases.OfferToChanger(view.session(), id));
}

Status TellExtents(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode,
                   google::protobuf::RepeatedPtrField<pb::Extent>* extents) {
  constexpr size_t kInAnswer = 8;
  if (!S_ISREG(inode.mode()) || inode.extents() == 0) return {};
  return ns.chunks.FillExtents(view, id, inode, kInAnswer, extents);
}

Result<NewInode> MakeInode(View& view, InodeId parent_id, const pb::InodeRecord& parent, uint32_t mode, uint32_t umask,
                           InodeId chosen) {
  TRY_ASSIGN(const InodeId id, view.NewInodeId(chosen));
  return MakeInodeAs(view, id, parent_id, parent, mode, umask);
}

NewInode MakeInodeAs(View& view, InodeId id, InodeId parent_id, const pb::InodeRecord& parent, uint32_t mode,
                     uint32_t umask) {
  const pb::Caller& caller = view.caller();
  const ParentDirectory directory{.ownership = {parent.mode(), parent.uid(), parent.gid()},
                                  .copies = parent.copies(),
                                  .is_root = parent_id == kRootInode,
                                  .has_default_acl = !parent.default_acl().empty()};
  const auto may_set_group_id = [&](uint32_t gid) {
    return InGroup(caller, gid) || IsCapable(caller, CAP_FSETID, parent);
  };
  const InitialInode initial = NewInodeIn(directory, {mode, caller.uid(), caller.gid()}, umask,
                                          view.file_system().default_copies, may_set_group_id);
  pb::InodeRecord* inode = view.PutInode(id);
  inode->set_mode(initial.ownership.mode);
  if (initial.inherits_acl) {
    ModeAndAcl inherited = InheritAcl(inode->mode(), parent.default_acl());
    inode->set_mode(inherited.mode);
    inode->set_access_acl(std::move(inherited.acl));
    if (S_ISDIR(mode)) inode->set_default_acl(parent.default_acl());
  }
  inode->set_nlink(initial.nlink);
  inode->set_uid(initial.ownership.uid);
  inode->set_gid(initial.ownership.gid);
  inode->set_atime_ns(view.now_ns());
  inode->set_mtime_ns(view.now_ns());
  inode->set_ctime_ns(view.now_ns());
  inode->set_btime_ns(view.now_ns());
  inode->set_change(initial.change);
  inode->set_copies(initial.copies);
  if (S_ISREG(mode)) inode->set_policy(view.file_system().policies.NumberOf(parent));
  if (S_ISDIR(mode) && !directory.is_root) inode->set_policy(parent.policy());
  inode->set_size(initial.size);
  return NewInode{id, inode};
}

pb::InodeRecord* TouchParent(View& view, InodeId parent, int entries) {
  pb::InodeRecord* directory = view.MutableInode(parent);
  directory->set_entries(directory->entries() + entries);
  TouchModified(view, directory);
  return directory;
}

Status NameInode(View& view, InodeId parent, std::string_view name, const NewInode& inode) {
  const bool is_directory = S_ISDIR(inode.record->mode());
  inode.record->set_parent(parent.value);
  TRY(AddDentry(view, parent, name, inode.id, inode.record->mode() & S_IFMT));
  pb::InodeRecord* directory = TouchParent(view, parent, 1);
  if (is_directory) directory->set_nlink(directory->nlink() + 1);
  return {};
}

Result<const pb::InodeRecord*> PrepareNew(const Namespace& ns, View& view, InodeId parent, std::string_view name) {
  TRY(CheckName(name));
  WantDentry(view, parent, name);
  TRY_ASSIGN(const pb::InodeRecord* directory, NeedDirectory(ns, view, parent, kExecute));
  TRY_ASSIGN(Dentry entry, FindDentry(view, parent, name));
  if (entry) return Fail(ErrorCode::kExists);
  TRY(NeedDirectory(ns, view, parent, kWrite | kExecute));
  return directory;
}

Status CheckWritable(const Namespace& ns, View& view) {
  if (view.snapshot()) return Fail(ErrorCode::kReadOnly, "a snapshot can't be changed");
  if (view.caller().read_only()) return Fail(ErrorCode::kReadOnly, "the client's key is read-only");
  return view.answered() ? Status() : ns.mode.Allows(pb::OPEN);
}

Status CheckNotRunning(const Namespace& ns, View& view, InodeId id, const pb::InodeRecord& inode) {
  if (IsExecutableFile(inode.mode())) {
    TRY(ns.leases.Change(view, view.session(), {InodeChange{id, InodeChange::kAttributes}}));
  }
  return ns.leases.CheckUnused(view, view.session(), id, FileUse::kExecuting);
}

Status TruncateForOpen(const Namespace& ns, View& view, InodeId id) {
  TRY(ns.leases.Truncate(view, view.session(), id, 0));
  TRY(view.WaitWhileBusy(id));
  TRY_ASSIGN(const pb::InodeRecord* inode, NeedInode(view, id));
  if (inode->size() > 0 || inode->extents() > 0) {
    TRY(ns.chunks.Truncate(view, id, 0));
  }
  TRY(DropCapability(view, id, *inode));
  pb::InodeRecord* changed = view.MutableInode(id);
  if (!IsCapable(view.caller(), CAP_FSETID)) ClearSetIds(view.caller(), changed);
  TouchModified(view, changed);
  return {};
}

Status DropCapability(View& view, InodeId id, const pb::InodeRecord& inode) {
  if (!inode.has_xattrs()) return {};
  TRY_ASSIGN(const pb::XattrsRecord* xattrs, view.GetXattrs(id));
  if (!xattrs) return {};
  for (int i = 0; i < xattrs->xattrs_size(); ++i) {
    if (xattrs->xattrs(i).name() != kCapabilityXattr) continue;
    view.Mutable<pb::XattrsRecord>(XattrsKey(id))->mutable_xattrs()->DeleteSubrange(i, 1);
    break;
  }
  return {};
}

}  // namespace shoal::meta
