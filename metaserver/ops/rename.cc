// RENAME: rename(2) and renameat2(2)'s NOREPLACE, EXCHANGE and WHITEOUT.
#include <sys/stat.h>

#include "common/base/fault_point.h"
#include "metaserver/namespace/attr.h"
#include "metaserver/namespace/parents.h"
#include "metaserver/namespace/storage.h"
#include "metaserver/namespace/trash.h"
#include "metaserver/namespace/unlinked.h"
#include "metaserver/namespace/usage.h"
#include "metaserver/ops/ops.h"
#include "metaserver/ops/parts.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"

namespace shoal::meta {
namespace {

constexpr uint32_t kNoReplace = 1, kExchange = 2, kWhiteout = 4;

// Everything a rename has looked up.
struct Move {
  InodeId from, to;  // directories
  std::string_view name, new_name;
  const pb::InodeRecord* from_record = nullptr;
  const pb::InodeRecord* to_record = nullptr;
  Dentry source, target;
  const pb::InodeRecord* source_record = nullptr;
  const pb::InodeRecord* target_record = nullptr;
  bool source_is_directory() const { return S_ISDIR(source_record->mode()); }
  bool target_is_directory() const { return target_record && S_ISDIR(target_record->mode()); }
};

Status LookUp(const Namespace& ns, View& view, const pb::RenameRequest& request, Move* move) {
  move->from = InodeId(request.parent());
  move->to = InodeId(request.new_parent());
  move->name = request.name();
  move->new_name = request.new_name();
  TRY(CheckName(move->name, ErrorCode::kBusy));
  TRY(CheckName(move->new_name, ErrorCode::kBusy));
  view.Want<pb::InodeRecord>(InodeKey(move->from));
  view.Want<pb::InodeRecord>(InodeKey(move->to));
  WantDentry(view, move->from, move->name);
  WantDentry(view, move->to, move->new_name);
  TRY_ASSIGN(move->from_record, NeedDirectory(ns, view, move->from, kExecute));
  TRY_ASSIGN(move->to_record, NeedDirectory(ns, view, move->to, kExecute));
  TRY_ASSIGN(move->source, FindDentry(view, move->from, move->name));
  if (!move->source) return Fail(ErrorCode::kNotFound);
  TRY_ASSIGN(move->target, FindDentry(view, move->to, move->new_name));
  view.Want<pb::InodeRecord>(InodeKey(move->source.inode));
  if (move->target) {
    TRY_ASSIGN(move->target_record, NeedNamed(view, move->target, move->new_name));
  }
  TRY_ASSIGN(move->source_record, NeedNamed(view, move->source, move->name));
  return {};
}

// A file whose commit was refused must not take the place of a good one.
Status CheckCommitted(const pb::RenameRequest& request, const pb::InodeRecord& file) {
  if (request.committed_size() == 0) return {};
  if (file.size() == request.committed_size() && file.mtime_ns() == request.committed_mtime_ns()) return {};
  return Fail(ErrorCode::kStale, "the file lacks what was written to it, or was changed meanwhile");
}

// kInvalidArgument when `directory` is `ancestor` or lies below it.
Status CheckNotBelow(View& view, InodeId directory, InodeId ancestor) {
  while (true) {
    if (directory == ancestor) return Fail(ErrorCode::kInvalidArgument, "a directory can't be moved into itself");
    if (directory == kRootInode) return {};
    TRY_ASSIGN(const pb::InodeRecord* record, NeedInode(view, directory));
    if (!record->parent()) return Fail(ErrorCode::kCorrupt, "the directory has no parent");
    if (record->nlink() == 0) return {};  // removed: under nothing
    directory = InodeId(record->parent());
  }
}

Status CheckPermissions(const Namespace& ns, View& view, const Move& move, uint32_t flags) {
  const pb::Caller& caller = view.caller();
  TRY(NeedDirectory(ns, view, move.from, kWrite | kExecute));
  TRY(NeedDirectory(ns, view, move.to, kWrite | kExecute));
  TRY(CheckMayRemove(view, move.from, *move.from_record, move.source.inode, *move.source_record));
  if (move.target) {
    TRY(CheckMayRemove(view, move.to, *move.to_record, move.target.inode, *move.target_record));
  }
  // Linux compares the types here.
  if (move.target && !(flags & kExchange) && move.source_is_directory() != move.target_is_directory())
    return Fail(move.source_is_directory() ? ErrorCode::kNotDirectory : ErrorCode::kIsDirectory);
  if (move.from == move.to) return {};
  // The directory's ".." changes.
  if (move.source_is_directory()) {
    TRY(CheckAccess(caller, *move.source_record, kWrite));
  }
  if ((flags & kExchange) && move.target_is_directory()) {
    TRY(CheckAccess(caller, *move.target_record, kWrite));
  }
  return {};
}

Status CheckTargetEmpty(const Namespace& ns, View& view, const Move& move) {
  if (!move.target_is_directory()) return {};
  TRY(ns.leases.ReadNames(view, view.session(), move.target.inode));
  return CheckEmpty(view, move.target.inode, *move.target_record);
}

void Reparent(View& view, InodeId id, bool is_directory, InodeId from, InodeId to) {
  pb::InodeRecord* inode = view.MutableInode(id);
  TouchChanged(view, inode);
  if (from == to) return;
  if (!is_directory) return MoveParent(inode, from, to);
  inode->set_parent(to.value);
  pb::InodeRecord* old_parent = view.MutableInode(from);
  old_parent->set_nlink(old_parent->nlink() - 1);
  pb::InodeRecord* new_parent = view.MutableInode(to);
  new_parent->set_nlink(new_parent->nlink() + 1);
}

void Exchange(View& view, const Move& move) {
  ReplaceDentry(view, move.from, move.name, move.target.inode, move.target.type);
  ReplaceDentry(view, move.to, move.new_name, move.source.inode, move.source.type);
  TouchParent(view, move.from, 0);
  if (move.from != move.to) TouchParent(view, move.to, 0);
  Reparent(view, move.source.inode, move.source_is_directory(), move.from, move.to);
  Reparent(view, move.target.inode, move.target_is_directory(), move.to, move.from);
}

// What the old name is from now on: nothing, or a device 0, 0, which tells overlayfs that there is no such file.
Status LeaveBehind(View& view, const Move& move, bool whiteout) {
  if (whiteout) {
    TRY_ASSIGN(NewInode made, MakeInode(view, move.from, *move.from_record, S_IFCHR, 0));
    made.record->set_parent(move.from.value);
    ReplaceDentry(view, move.from, move.name, made.id, S_IFCHR);
  } else {
    RemoveDentry(view, move.from, move.name);
  }
  TouchParent(view, move.from, whiteout ? 0 : -1);
  return {};
}

Status Replace(const Namespace& ns, View& view, const Move& move, bool whiteout, pb::RenameResponse* response) {
  if (move.target) {
    if (!move.target_is_directory() && move.target_record->nlink() <= 1) {
      TRY(view.WaitWhileBusy(move.target.inode));
    }
    TRY(KeepInTrash(view, move.to, move.new_name, move.target.inode, nullptr));
    ReplaceDentry(view, move.to, move.new_name, move.source.inode, move.source.type);
  } else {
    TRY(AddDentry(view, move.to, move.new_name, move.source.inode, move.source.type));
  }
  TRY(LeaveBehind(view, move, whiteout));
  pb::InodeRecord* to = TouchParent(view, move.to, move.target ? 0 : 1);
  if (move.target_is_directory()) to->set_nlink(to->nlink() - 1);
  Reparent(view, move.source.inode, move.source_is_directory(), move.from, move.to);
  if (move.target) {
    const InodeId target = move.target.inode;
    const bool held = move.target_is_directory() ? ns.sessions.MayBeOpen(target) : ns.leases.MayBeHeld(target);
    pb::InodeRecord left = LoseLink(view, target, move.to, held);
    response->set_replaced_inode(move.target.inode.value);
    FillAttr(view, move.target.inode, left, response->mutable_replaced());
  }
  return {};
}

}  // namespace

Status Rename(const Namespace& ns, View& view, const pb::RenameRequest& request, pb::RenameResponse& response) {
  const uint32_t flags = request.flags();
  if ((flags & ~(kNoReplace | kExchange | kWhiteout)) || ((flags & kExchange) && flags != kExchange)) {
    return Fail(ErrorCode::kInvalidArgument, "unknown rename flags");
  }
  Move move;
  TRY(LookUp(ns, view, request, &move));
  TRY(CheckIsInode(move.source, request.inode()));
  TRY(CheckCommitted(request, *move.source_record));
  const bool conditional = request.inode() || request.if_unchanged();
  if (conditional && move.target.inode.value != request.replaced())
    return Fail(ErrorCode::kStale, "the new name was changed meanwhile");
  if (request.if_unchanged() && move.target) {
    TRY(CheckSettled(ns, view, move.target.inode, *move.target_record, request.replaced_change()));
  }
  if (conditional && move.target) {
    TRY(CheckUnchanged(view, *move.target_record, request.replaced_change()));
  }
  if ((flags & kNoReplace) && move.target) return Fail(ErrorCode::kExists);
  if ((flags & kExchange) && !move.target) return Fail(ErrorCode::kNotFound);
  if (move.source_is_directory() && move.from != move.to) {
    TRY(CheckNotBelow(view, move.to, move.source.inode));
  }
  if (move.target_is_directory() && move.from != move.to) {
    Status apart = CheckNotBelow(view, move.from, move.target.inode);
    const bool holds = !apart && apart.error().code == ErrorCode::kInvalidArgument;
    if (holds && !(flags & kExchange)) return Fail(ErrorCode::kNotEmpty, "the target contains the source");
    TRY(apart);
  }
  FAULT_POINT("rename:planned");
  view.OnApplied([](TxnId) { FAULT_POINT("rename:submitted"); });
  response.set_inode(move.source.inode.value);
  // Two names of one file: nothing happens, by POSIX.
  if (move.target && move.target.inode == move.source.inode) return {};
  TRY(CheckPermissions(ns, view, move, flags));
  const pb::Storage left = StorageOf(view, *move.from_record), entered = StorageOf(view, *move.to_record);
  TRY(ForgetPlace(view, move.source.inode, *move.source_record));
  if (flags & kExchange) {
    TRY(ForgetPlace(view, move.target.inode, *move.target_record));
    Exchange(view, move);
    TRY(ns.chunks.Arrive(view, move.target.inode, move.from, entered));
    TRY(CheckCounted(view, move.target.inode, move.to, move.from));
    response.set_replaced_inode(move.target.inode.value);
    FillAttr(view, move.target.inode, *view.MutableInode(move.target.inode), response.mutable_replaced());
  } else {
    TRY(CheckTargetEmpty(ns, view, move));
    TRY(Replace(ns, view, move, (flags & kWhiteout) != 0, &response));
  }
  TRY(CheckCounted(view, move.source.inode, move.from, move.to));
  if (move.from != move.to) {
    TRY(ns.chunks.Arrive(view, move.source.inode, move.to, left));
  }
  TRY(TellDirectory(ns, view, move.from, response.mutable_directory()));
  return move.from == move.to ? Status() : TellDirectory(ns, view, move.to, response.mutable_new_directory());
}

}  // namespace shoal::meta
