// Asynchronous create, mkdir, symlink, link, remove and rename: the client predicts the result, answers the program at
// once, and sends the request to the metaserver in the background.
#include "client/cache/early.h"

#include <linux/fs.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/base/xattrs.h"
#include "common/base/limits.h"
#include "common/cluster/acl.h"
#include "common/cluster/posix_rules.h"

namespace shoal::client {
namespace {

bool IsDots(std::string_view name) { return name == "." || name == ".."; }

Ownership OwnershipOf(const Attr& attr) { return {attr.mode, attr.uid, attr.gid}; }

// Returns the predicted attributes of an inode that `cred` creates in `directory`. Requires that the directory's
// default ACL is known, and that `mode` has no set-id bits; MayMake checks both.
Attr NewAttr(InodeId inode, const Attr& directory, const Cred& cred, uint32_t mode, uint32_t umask,
             uint32_t default_copies, int64_t now) {
  const std::string_view default_acl = *AclOf(directory, kDefaultAcl);
  const ParentDirectory parent{.ownership = OwnershipOf(directory),
                               .copies = directory.copies,
                               .is_root = directory.inode == kRootInode,
                               .has_default_acl = !default_acl.empty()};
  const InitialInode initial =
      NewInodeIn(parent, {mode, cred.uid, cred.gid}, umask, default_copies, [](uint32_t) { return false; });
  Attr attr;
  attr.inode = inode;
  attr.mode = initial.ownership.mode;
  attr.nlink = initial.nlink;
  attr.uid = initial.ownership.uid;
  attr.gid = initial.ownership.gid;
  attr.size = attr.allocated_bytes = initial.size;
  attr.copies = initial.copies;
  attr.atime_ns = attr.mtime_ns = attr.ctime_ns = attr.btime_ns = now;
  attr.change = initial.change;
  attr.foreign_change = initial.change;
  attr.no_xattrs = attr.leased = true;
  if (initial.inherits_acl) {
    const ModeAndAcl inherited = InheritAcl(attr.mode, default_acl);
    attr.mode = inherited.mode;
    PutAcl(attr, kAccessAcl, inherited.acl);
    if (S_ISDIR(mode)) PutAcl(attr, kDefaultAcl, default_acl);
  }
  return attr;
}

// Returns a directory's attributes after a name in it was added or removed. `directories` is the change in its number
// of subdirectories.
Attr WithNewNames(Attr directory, int64_t now, int directories = 0) {
  directory.mtime_ns = directory.ctime_ns = now;
  directory.nlink += static_cast<uint32_t>(directories);
  ++directory.change;
  return directory;
}

// Returns an inode's attributes with the new ctime and change counter that a link, unlink or rename gives it.
Attr Touched(Attr attr, int64_t now) {
  attr.ctime_ns = now;
  ++attr.change;
  return attr;
}

// Returns whether the metaserver's record of the file will still match the client's when the next request arrives: no
// truncation, commit or similar change is in flight. Writes to the chunkservers don't matter, as the metaserver learns
// of them only later.
bool IsAsTold(const StatePtr& state) { return !state || (!state->writes_blocked && !state->uncommitted.IsUnderWay()); }

bool MayFollowCommit(const InodeState& state) {
  return state.early_commit && state.early_commit->renamed_ns == 0 && !state.writes_blocked;
}

Attr Unlinked(Attr attr, int64_t now) {
  attr.nlink = S_ISDIR(attr.mode) ? 0 : attr.nlink - 1;
  return Touched(std::move(attr), now);
}

}  // namespace

// ---- deciding whether the result of an operation can be predicted ----

// Returns the directory's attributes if this client has its exclusive lease and `cred` may change names in it.
// Otherwise returns null, and the caller must ask the metaserver.
const Attr* AsyncOperations::OwnDirectory(const Cred& cred, InodeId id) const {
  const Attr* directory = core_.leases.Own(id);
  const bool may =
      directory && S_ISDIR(directory->mode) && directory->nlink > 0 && MayAccess(*directory, cred, W_OK | X_OK);
  return may ? directory : nullptr;
}

// Returns the attributes of `parent` if `name` can be created there without waiting for the metaserver, or else null.
// Among other things, the client must know that the name does not exist.
const Attr* AsyncOperations::MayMake(const Cred& cred, InodeId parent, const std::string& name, uint32_t mode) const {
  const Attr* directory =
      IsPossible(cred) && !IsDots(name) && !(mode & kSpecialBits) ? OwnDirectory(cred, parent) : nullptr;
  const InodeId* known = directory && AclOf(*directory, kDefaultAcl) ? names_.Find(parent, name) : nullptr;
  return known && !*known ? directory : nullptr;
}

// Returns the attributes of the inode that `name` refers to, if the name can be removed without waiting for the
// metaserver, or else null. `behind_commit` is for a rename that follows a still unanswered commit of the file's size.
const Attr* AsyncOperations::OwnVictim(const Cred& cred, const Attr& directory, const std::string& name,
                                       bool behind_commit) const {
  const InodeId* known = names_.Find(directory.inode, name);
  const Attr* victim = known && *known ? core_.leases.Own(*known) : nullptr;
  // A directory with `is_area` set may have snapshots, so leave its removal to the metaserver.
  if (!victim || victim->nlink == 0 || victim->is_area || !IsUnrestricted(*victim) ||
      !StickyAllows(OwnershipOf(directory), OwnershipOf(*victim), cred.uid))
    return nullptr;
  const StatePtr state = core_.Find(*known);
  if (behind_commit) return state && MayFollowCommit(*state) ? victim : nullptr;
  // Removing a file's last name deletes its data, so no write may be pending then. Uncommitted timestamps are allowed
  // while the file is open for writing, since they can still be committed later.
  const bool stored = !state || state->IsClean() || (!state->HasUnstored() && state->write_handles > 0);
  return IsAsTold(state) && (stored || victim->nlink > 1) ? victim : nullptr;
}

// Returns a reserved inode number for a new inode in `directory`, and charges the inode to the client's share of the
// quota. Returns zero if quota or numbers have run out; the caller must then ask the metaserver.
InodeId AsyncOperations::NumberForNew(const Cred& cred, const Attr& directory) {
  const auto target = QuotaCredit::Target::OfNewIn(directory, cred);
  if (core_.credit.Spend(target, {.files = 1})) return core_.session.NextInode();
  core_.tasks.Spawn(core_.credit.AskAhead(cred, target));
  return {};
}

void AsyncOperations::ChangedTo(const Attr& attr) {
  core_.leases.ChangedTo(attr);
  if (StatePtr state = core_.Find(attr.inode)) ApplyAttr(*state, attr, true);
}

std::vector<Attr> AsyncOperations::Make(const Cred& cred, InodeId parent, const std::string& name, uint32_t mode,
                                        uint32_t umask, uint64_t link_size) {
  const Attr* directory = MayMake(cred, parent, name, mode);
  const InodeId inode = directory ? NumberForNew(cred, *directory) : InodeId();
  if (!inode) return {};
  const int64_t now = core_.session.Clock();
  std::vector<Attr> foreseen = {NewAttr(inode, *directory, cred, mode, umask, core_.session.default_copies(), now),
                                WithNewNames(*directory, now, S_ISDIR(mode) ? 1 : 0)};
  if (S_ISLNK(mode)) foreseen[0].size = link_size;
  core_.leases.Made(foreseen[0], parent);
  core_.leases.ChangedName(parent, name, inode, true);
  ChangedTo(foreseen[1]);
  return foreseen;
}

// ---- the operations ----

std::optional<Opened> AsyncOperations::Create(const Cred& cred, pb::CreateRequest& request, int flags) {
  const InodeId parent(request.parent());
  std::vector<Attr> foreseen = Make(cred, parent, request.name(), S_IFREG | request.mode(), request.umask());
  if (foreseen.empty()) return std::nullopt;
  Opened opened;
  opened.attr = foreseen[0];
  opened.created = true;
  StatePtr state = core_.State(opened.attr.inode);
  ApplyAttr(*state, opened.attr);
  state->made_here = true;
  opened.handle = opens_.MakeHandle(state, cred, flags);
  request.set_inode(state->inode.value);
  request.set_exclusive(true);
  if (request.first_chunk()) state->spare = spares_.Take(cred, parent);
  if (state->spare) request.set_spare_chunk(state->spare->chunk.value);
  calls_.Begin(request, opened.attr.btime_ns);
  core_.tasks.Spawn(TellCreate(std::move(state), std::move(request), cred, std::move(foreseen)));
  core_.session.SendNow();
  return opened;
}

Task<void> AsyncOperations::TellCreate(StatePtr state, pb::CreateRequest request, Cred cred,
                                       std::vector<Attr> foreseen) {
  const uint64_t report = state->opens.BeginReport(true);
  Result<pb::OpenResponse> response =
      co_await calls_.Call<pb::OpenResponse>(pb::CREATE, &request, &cred, std::move(foreseen));
  state->opens.EndReport(report);
  if (response) opens_.TakeAnswer(*state, *response);
  else state->errors.Add(response.error());
  if (request.first_chunk()) spares_.Answered(*state);
  state->progress.WakeAll();
}

std::optional<Attr> AsyncOperations::Mkdir(const Cred& cred, pb::MkdirRequest& request) {
  std::vector<Attr> foreseen =
      Make(cred, InodeId(request.parent()), request.name(), S_IFDIR | request.mode(), request.umask());
  if (foreseen.empty()) return std::nullopt;
  Attr made = foreseen[0];
  request.set_inode(made.inode.value);
  calls_.Tell<pb::AttrResponse>(pb::MKDIR, std::move(request), cred, made.btime_ns, std::move(foreseen));
  return made;
}

std::optional<Attr> AsyncOperations::Symlink(const Cred& cred, pb::SymlinkRequest& request) {
  const std::string& target = request.target();
  if (!core_.session.MayCallEarly() || target.empty() || target.contains('\0')) return std::nullopt;
  std::vector<Attr> foreseen = Make(cred, InodeId(request.parent()), request.name(), S_IFLNK | 0777, 0, target.size());
  if (foreseen.empty()) return std::nullopt;
  Attr made = foreseen[0];
  core_.leases.LearnTarget(made.inode, target);
  request.set_inode(made.inode.value);
  calls_.Tell<pb::AttrResponse>(pb::SYMLINK, std::move(request), cred, made.btime_ns, std::move(foreseen));
  return made;
}

std::optional<Attr> AsyncOperations::Link(const Cred& cred, pb::LinkRequest& request) {
  const InodeId parent(request.new_parent());
  const Attr* directory = core_.session.MayCallEarly() ? MayMake(cred, parent, request.new_name(), 0) : nullptr;
  const Attr* known = directory ? core_.leases.Own(InodeId(request.inode())) : nullptr;
  const bool may =
      known && IsUnrestricted(*known) && !S_ISDIR(known->mode) && known->nlink > 0 && known->nlink < kMaxLinks;
  const StatePtr state = may ? core_.Find(known->inode) : nullptr;
  if (!may || !IsAsTold(state) || !core_.credit.IsSameQuota(known->inode, parent)) return std::nullopt;
  const int64_t now = core_.session.Clock();
  const Attr now_there = WithNewNames(*directory, now);
  Attr linked = Touched(*known, now);
  ++linked.nlink;
  request.set_change(known->change);
  core_.leases.ChangedName(parent, request.new_name(), linked.inode, true);
  ChangedTo(now_there);
  ChangedTo(linked);
  calls_.Tell<pb::AttrResponse>(pb::LINK, std::move(request), cred, now, {linked, now_there});
  return state ? WithLocal(*state, linked) : linked;
}

std::optional<Attr> AsyncOperations::Remove(const Cred& cred, pb::Method method, pb::UnlinkRequest& request) {
  const InodeId parent(request.parent());
  const Attr* directory = IsPossible(cred) ? OwnDirectory(cred, parent) : nullptr;
  const Attr* victim = directory ? OwnVictim(cred, *directory, request.name()) : nullptr;
  const bool directories = method == pb::RMDIR;
  if (!victim || S_ISDIR(victim->mode) != directories || (directories && !core_.leases.IsEmpty(victim->inode)))
    return std::nullopt;
  const int64_t now = core_.session.Clock();
  const Attr now_there = WithNewNames(*directory, now, directories ? -1 : 0), left = Unlinked(*victim, now);
  core_.leases.ChangedName(parent, request.name(), {}, true);
  ChangedTo(now_there);
  ChangedTo(left);
  request.set_inode(left.inode.value);
  request.set_change(left.change - 1);
  calls_.Tell<pb::UnlinkResponse>(method, std::move(request), cred, now, {left, now_there});
  return left;
}

std::optional<Engine::Renamed> AsyncOperations::Rename(const Cred& cred, pb::RenameRequest& request) {
  const InodeId from(request.parent()), to(request.new_parent());
  const Attr* directory =
      IsPossible(cred) && !(request.flags() & ~uint32_t{RENAME_NOREPLACE}) ? OwnDirectory(cred, from) : nullptr;
  const Attr* new_directory = directory ? OwnDirectory(cred, to) : nullptr;
  const bool behind_commit = request.committed_size() != 0;
  const Attr* source = new_directory && !IsDots(request.new_name())
                           ? OwnVictim(cred, *directory, request.name(), behind_commit)
                           : nullptr;
  if (!source || S_ISDIR(source->mode) || !core_.credit.IsSameQuota(from, to)) return std::nullopt;
  const InodeId* there = names_.Find(to, request.new_name());
  // Don't replace a file asynchronously while the commit of the source's size is unanswered. The commit may still be
  // refused, and the program must get that error, or it would mistake the old file for the new one.
  const Attr* target =
      there && *there && !behind_commit ? OwnVictim(cred, *new_directory, request.new_name()) : nullptr;
  const bool replaces = target && !S_ISDIR(target->mode) && target != source && !request.flags();
  if (!there || (*there && !replaces)) return std::nullopt;
  const int64_t now = core_.session.Clock();
  std::vector<Attr> foreseen = {WithNewNames(*directory, now), Touched(*source, now)};
  // Leave the change counter as it is: the handling of the commit's answer advances it for both the commit and this
  // rename.
  if (behind_commit) foreseen[1].change = source->change;
  if (from == to) foreseen[0] = WithNewNames(std::move(foreseen[0]), now);
  else foreseen.push_back(WithNewNames(*new_directory, now));
  Engine::Renamed renamed{source->inode, target ? Unlinked(*target, now) : Attr()};
  if (target) foreseen.push_back(renamed.replaced);
  request.set_inode(renamed.inode.value);
  request.set_replaced(renamed.replaced.inode.value);
  if (target) request.set_replaced_change(target->change);
  core_.leases.ChangedName(from, request.name(), {}, true);
  core_.leases.ChangedName(to, request.new_name(), renamed.inode, true);
  for (const Attr& attr : foreseen) ChangedTo(attr);
  if (behind_commit) {
    EarlyCommit& commit = *core_.Find(renamed.inode)->early_commit;
    commit.renamed_ns = now;
    commit.renamed = core_.leases.Now();
  }
  calls_.Tell<pb::RenameResponse>(pb::RENAME, std::move(request), cred, now, std::move(foreseen));
  return renamed;
}

}  // namespace shoal::client
