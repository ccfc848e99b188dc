// The methods of Engine for directory entries: lookup, create, remove, rename and list.
#include <fcntl.h>
#include <linux/fs.h>

#include "client/ops/engine_impl.h"

namespace shoal::client {
namespace {

void FillText(std::string* to, std::string_view name) { to->assign(name.data(), name.size()); }

// Returns the error to report for a failed removal or rename of `name`. The metaserver answers kNotFound for
// `.snapshots`, a virtual directory. If programs can see that directory, this returns kReadOnly instead.
Task<Error> WhyNotRemoved(EngineImpl& engine, const Cred& cred, InodeId parent, std::string_view name, Error error) {
  if (error.code != ErrorCode::kNotFound || name != kSnapshotListName) co_return error;
  const Result<InodeId> list = co_await engine.lists.Find(cred, parent);
  if (list) error = engine.core.session.numbers().CheckLive(*list).error();
  co_return error;
}

// Prepares a request that checks whether the file has changed. The metaserver sees only to other clients' writers.
Task<Status> WriteOutUnlessOpen(EngineImpl& engine, InodeId inode) {
  CO_TRY(engine.core.CheckNoWriter(inode));
  co_return co_await engine.writer.FlushIfDirty(inode);
}

// Removes a name. `method` is UNLINK or RMDIR. If `unchanged` is set, fails unless the name still refers to that inode,
// with the same change counter.
Task<Result<Attr>> Remove(EngineImpl& engine, const Cred& cred, pb::Method method, InodeId parent,
                          std::string_view name, const Attr* unchanged = nullptr) {
  CO_TRY(CheckName(name));
  CO_TRY(engine.core.session.numbers().CheckLive(parent));
  pb::UnlinkRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  // Tell the metaserver which process removes the name, if that is known. A mount can't identify callers in other pid
  // namespaces.
  const bool is_known = cred.process || !engine.leases.HasCaches();
  if (is_known) engine.core.activity.Removes(cred, engine.core.session.Clock(), &request);
  const UnderWay::Mark removal = engine.names.BeginRemoval();
  const uint64_t session = engine.core.session.id();
  co_await engine.opens.ReportBeforeRemoval(engine.names.Find(parent, request.name()));
  if (cred.under_lock && engine.core.session.id() != session) co_return LockLost();
  if (unchanged) {
    request.set_if_unchanged(true);
    request.set_inode(unchanged->inode.value);
    request.set_change(unchanged->change);
    CO_TRY(co_await WriteOutUnlessOpen(engine, unchanged->inode));
  } else if (std::optional<Attr> early = engine.early.Remove(engine.core.session.Acting(cred), method, request)) {
    co_return std::move(*early);
  }
  engine.ahead.Removes(cred, method, parent);
  const CallKind kind = cred.under_lock ? CallKind::kUnderLock : CallKind::kMutate;
  const NameChanges::Request change(engine.names, parent, name);
  Result<pb::UnlinkResponse> response =
      co_await engine.core.session.Call<pb::UnlinkResponse>(method, request, cred, kind);
  engine.names.AnsweredRemoval(response, parent, name, change);
  if (!response) {
    Error why = co_await WhyNotRemoved(engine, cred, parent, name, response.error());
    co_return Fail(std::move(why));
  }
  Attr attr = engine.core.Seen(response->attr(), change.since(), true);
  attr.inode = InodeId(response->inode());
  co_return attr;
}

// Repeats the request if the client may have disowned the file that it finds meanwhile (lookups.h). Stores in `*since`
// the value of LeaseBook::Now before the last attempt.
Task<Result<pb::AttrResponse>> SendLookup(Core& core, const Cred& cred, pb::LookupRequest& request, uint64_t* since) {
  constexpr int kMostTries = 100;
  InodeId guarded;
  std::optional<Lookups::Found> guard;
  for (int tries = 1;; ++tries) {
    const uint64_t began = core.lookups.Now();
    *since = core.leases.Now();
    Result<pb::AttrResponse> response =
        co_await core.session.Call<pb::AttrResponse>(pb::LOOKUP, request, cred, CallKind::kRead);
    const InodeId found(response ? response->attr().inode() : 0);
    if (!found || found == guarded || !core.lookups.MayBeDisowned(found, began) || tries == kMostTries)
      co_return response;
    guard.emplace(core.lookups, guarded = found);
  }
}

}  // namespace

Task<Result<Attr>> Engine::Lookup(const Cred& cred, InodeId parent, std::string_view name, bool to_read) {
  CO_TRY(CheckName(name));
  const SnapshotNumbers& numbers = impl_->core.session.numbers();
  if (numbers.IsList(parent)) {
    if (name == ".") co_return co_await GetAttr(cred, parent);
    if (name == "..") co_return co_await GetAttr(cred, numbers.RealOf(parent));
    co_return co_await impl_->lists.Lookup(cred, parent, name);
  }
  const InodeId above = name == ".." ? impl_->lists.Above(parent) : InodeId();
  if (above) co_return co_await GetAttr(cred, above);
  Result<Attr> entry = co_await LookUpEntry(cred, parent, name, to_read);
  if (entry || entry.error().code != ErrorCode::kNotFound || name != kSnapshotListName) co_return entry;
  CO_TRY_ASSIGN(const InodeId list, co_await impl_->lists.Find(cred, parent));
  co_return co_await GetAttr(cred, list);
}

Task<Result<Attr>> Engine::LookUpEntry(const Cred& cred, InodeId parent, std::string_view name, bool to_read) {
  const bool plain = name != "." && name != "..";  // "." and ".." are not cached as names
  LeaseBook& leases = impl_->core.leases;
  const InodeId* known = nullptr;
  bool with_directory = false;
  if (impl_->leases.HasCaches()) {
    // In a mount, the kernel has already checked the permission to search the directory, and keeps local programs from
    // changing the name during the lookup.
    if (plain) known = leases.FindName(parent, std::string(name));
    with_directory = !MayShareNames(parent);
  } else {
    // Give up the leases if the metaserver has long been silent, as after a suspend: other clients may have changed
    // anything meanwhile.
    impl_->core.DoubtLeasesIfSilent();
    const Attr* directory = leases.Find(parent);
    with_directory = !directory;
    if (plain && directory && MayAccess(*directory, impl_->core.session.Acting(cred), X_OK))
      known = impl_->names.Find(parent, std::string(name));
  }
  if (known && !*known) co_return Fail(ErrorCode::kNotFound);
  if (known && leases.Find(*known)) co_return co_await GetAttr(cred, *known);
  pb::LookupRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  request.set_to_read(to_read);
  request.set_may_read(impl_->small_files.AreRead());
  request.set_with_directory(with_directory);
  if (plain && !leases.FindPath(parent) && impl_->ahead.LooksUp(cred, parent))
    co_await impl_->ahead.ListAll(cred, parent);
  uint64_t since = 0;
  Result<pb::AttrResponse> response = co_await SendLookup(impl_->core, cred, request, &since);
  if (response && response->has_directory()) (void)impl_->core.Seen(response->directory(), since);
  const bool absent = !response && response.error().code == ErrorCode::kNotFound;
  if (plain && (response || absent)) {
    leases.LearnName(parent, name, InodeId(response ? response->attr().inode() : 0), since);
  }
  if (!response) co_return Fail(std::move(response).error());
  const Attr attr = impl_->core.Seen(response->attr(), since);
  if (attr.leased && response->extents_size() > 0) impl_->opens.Expect(*response);
  co_return attr;
}

Task<Result<Attr>> Engine::Peek(const Cred& cred, InodeId parent, std::string_view name) {
  pb::LookupRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  const uint64_t since = impl_->core.leases.Now();
  const Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::LOOKUP, request, cred, CallKind::kRead);
  if (!response) co_return Fail(response.error());
  co_return impl_->core.Seen(response->attr(), since);
}

Task<Result<Opened>> Engine::Create(const Cred& cred, InodeId parent, std::string_view name, uint32_t mode, int flags,
                                    uint32_t umask) {
  const bool unnamed = (flags & O_TMPFILE) == O_TMPFILE;
  if (!unnamed) {
    CO_TRY(CheckName(name));
  }
  impl_->core.activity.Creates(cred, impl_->core.session.Clock(), flags, parent, name);
  bool for_writing = (flags & O_ACCMODE) != O_RDONLY;
  pb::CreateRequest request;
  request.set_parent(parent.value);
  if (!unnamed) FillText(request.mutable_name(), name);
  request.set_unnamed(unnamed);
  request.set_mode(mode & 07777);
  request.set_umask(umask);
  request.set_exclusive((flags & O_EXCL) != 0);
  request.set_open(true);
  request.set_open_flags(static_cast<uint32_t>(flags & (O_ACCMODE | O_TRUNC | O_APPEND)));
  request.set_first_chunk(for_writing && impl_->opens.ExpectsData() && impl_->core.gate.admits());
  request.set_truncate((flags & O_TRUNC) != 0);
  if (std::optional<Opened> early =
          unnamed ? std::nullopt : impl_->early.Create(impl_->core.session.Acting(cred), request, flags))
    co_return std::move(*early);
  // With O_TMPFILE the request's name is empty, and so matches no directory entry.
  const InodeId* known = impl_->names.Find(parent, request.name());
  const InodeId there = known ? *known : InodeId();
  const NameChanges::Request change(impl_->names, parent, name);
  const uint64_t grant_epoch = impl_->core.gate.grant_epoch();
  const OpenFiles::Opening opening(impl_->opens);
  request.set_open_id(opening.id());
  Result<pb::OpenResponse> response =
      co_await impl_->core.session.Call<pb::OpenResponse>(pb::CREATE, request, cred, CallKind::kMutate);
  if (!unnamed && (!response || response->created())) impl_->names.Answered(response, parent, name, change);
  if (!response && there && (flags & O_TRUNC)) impl_->core.MayBeCut(there);
  if (!response) co_return Fail(std::move(response).error());
  if (grant_epoch != impl_->core.gate.grant_epoch()) {
    for (pb::Extent& extent : *response->mutable_extents()) extent.clear_lease();
  }
  Opened opened;
  opened.created = response->created();
  StatePtr state = impl_->core.State(InodeId(response->attr().inode()));
  opened.handle = impl_->opens.MakeHandle(state, cred, flags);
  if (!opened.created && (flags & O_TRUNC) && !state->IsClean()) {
    // This client still had writes pending when the metaserver truncated the file. Truncate again, so that they don't
    // survive.
    AttrChange to_nothing;
    to_nothing.size = 0;
    Result<Attr> truncated = co_await SetAttr(cred, state->inode, to_nothing, opened.handle.get());
    if (!truncated) {
      (void)co_await Release(std::move(opened.handle));
      co_return Fail(std::move(truncated).error());
    }
  } else {
    if (!opened.created && (flags & O_TRUNC)) state->Truncated();
    impl_->opens.TakeAnswer(*state, *response);
  }
  if (opened.created) state->made_here = true;
  if (opened.created && !unnamed) state->hands_back = impl_->core.leases.FindPath(parent) != nullptr;
  opened.attr = impl_->core.Seen(response->attr(), change.since());
  co_return opened;
}

Task<Result<Attr>> Engine::Mkdir(const Cred& cred, InodeId parent, std::string_view name, uint32_t mode,
                                 uint32_t umask) {
  CO_TRY(CheckName(name));
  impl_->core.activity.Names(cred, impl_->core.session.Clock(), parent, name);
  pb::MkdirRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  request.set_mode(mode & 07777);
  request.set_umask(umask);
  if (std::optional<Attr> early = impl_->early.Mkdir(impl_->core.session.Acting(cred), request))
    co_return std::move(*early);
  const NameChanges::Request change(impl_->names, parent, name);
  Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::MKDIR, request, cred, CallKind::kMutate);
  impl_->names.Answered(response, parent, name, change);
  if (!response) co_return Fail(std::move(response).error());
  const Attr made = impl_->core.Seen(response->attr(), change.since());
  if (made.leased) impl_->core.leases.LearnNames(made.inode, {}, impl_->core.leases.Now(), parent);
  co_return made;
}

Task<Result<Attr>> Engine::Mknod(const Cred& cred, InodeId parent, std::string_view name, uint32_t mode, uint64_t rdev,
                                 uint32_t umask) {
  CO_TRY(CheckName(name));
  impl_->core.activity.Names(cred, impl_->core.session.Clock(), parent, name);
  pb::MknodRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  request.set_mode(mode);
  request.set_rdev(rdev);
  request.set_umask(umask);
  const NameChanges::Request change(impl_->names, parent, name);
  Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::MKNOD, request, cred, CallKind::kMutate);
  impl_->names.Answered(response, parent, name, change);
  if (!response) co_return Fail(std::move(response).error());
  co_return impl_->core.Seen(response->attr(), change.since());
}

Task<Result<Attr>> Engine::Symlink(const Cred& cred, InodeId parent, std::string_view name, std::string_view target) {
  CO_TRY(CheckName(name));
  if (target.size() > kMaxSymlink)
    co_return Fail(ErrorCode::kNameTooLong, "the target of a symbolic link can have at most 4095 bytes");
  impl_->core.activity.Names(cred, impl_->core.session.Clock(), parent, name);
  pb::SymlinkRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  FillText(request.mutable_target(), target);
  if (std::optional<Attr> early = impl_->early.Symlink(impl_->core.session.Acting(cred), request))
    co_return std::move(*early);
  const NameChanges::Request change(impl_->names, parent, name);
  Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::SYMLINK, request, cred, CallKind::kMutate);
  impl_->names.Answered(response, parent, name, change);
  if (!response) co_return Fail(std::move(response).error());
  co_return impl_->core.Seen(response->attr(), change.since());
}

Task<Result<std::string>> Engine::Readlink(const Cred& cred, InodeId inode) {
  if (const std::string* known = impl_->core.leases.FindTarget(inode)) co_return *known;
  pb::ReadlinkRequest request;
  request.set_inode(inode.value);
  Result<pb::ReadlinkResponse> response =
      co_await impl_->core.session.Call<pb::ReadlinkResponse>(pb::READLINK, request, cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  impl_->core.leases.LearnTarget(inode, response->target());
  co_return std::move(*response->mutable_target());
}

Task<Result<Attr>> Engine::Link(const Cred& cred, InodeId inode, InodeId new_parent, std::string_view new_name) {
  CO_TRY(CheckName(new_name));
  if (impl_->core.IsVirtual(inode) && !impl_->core.IsVirtual(new_parent))
    co_return Fail(ErrorCode::kCrossDevice, "a file of a snapshot can't get a new name: copy or clone it");
  impl_->core.activity.Names(cred, impl_->core.session.Clock(), new_parent, new_name);
  pb::LinkRequest request;
  request.set_inode(inode.value);
  request.set_new_parent(new_parent.value);
  FillText(request.mutable_new_name(), new_name);
  if (std::optional<Attr> early = impl_->early.Link(impl_->core.session.Acting(cred), request))
    co_return std::move(*early);
  // The metaserver checks the file against the quota that it enters, and so must know its size.
  if (!impl_->core.credit.IsSameQuota(inode, new_parent)) {
    CO_TRY(co_await impl_->writer.FlushIfDirty(inode));
  }
  const NameChanges::Request change(impl_->names, new_parent, new_name);
  Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::LINK, request, cred, CallKind::kMutate);
  impl_->names.Answered(response, new_parent, new_name, change);
  if (!response) co_return Fail(std::move(response).error());
  co_return impl_->core.Seen(response->attr(), change.since(), true);
}

Task<Result<Attr>> Engine::Unlink(const Cred& cred, InodeId parent, std::string_view name, const Attr* unchanged) {
  Result<Attr> removed = co_await Remove(*impl_, cred, pb::UNLINK, parent, name, unchanged);
  if (removed && removed->nlink == 0) impl_->core.space.GiveBack(removed->size);
  co_return removed;
}

Task<Result<pb::RemoveTreeResponse>> Engine::RemoveTree(const Cred& cred, pb::RemoveTreeRequest& request) {
  // The metaserver recalls this client's leases in the tree too, so the caches need no update here.
  Result<pb::RemoveTreeResponse> response =
      co_await impl_->core.session.Call<pb::RemoveTreeResponse>(pb::REMOVE_TREE, request, cred, CallKind::kRead);
  if (response) impl_->core.space.GiveBack(response->bytes());
  co_return response;
}

Task<Result<Attr>> Engine::Rmdir(const Cred& cred, InodeId parent, std::string_view name) {
  return Remove(*impl_, cred, pb::RMDIR, parent, name);
}

// Flushes a file before it is renamed, and returns any unreported write error. Programs replace a file by renaming a
// new one over it, so the old file must stay unless all replicas have the new bytes. If `commit` is not null, the
// commit of the file's size may be left in flight, and is then stored in `*commit`.
//
// If the rename `replaces` a file, this also syncs the bytes. Names become durable seconds before data does, so a power
// cut would otherwise take both versions.
static Task<Status> WriteOutBeforeRename(EngineImpl& impl, InodeId inode, std::shared_ptr<EarlyCommit>* commit,
                                         bool replaces = false) {
  Core& core = impl.core;
  if (!core.Find(inode) && !core.unheard_errors.contains(inode) && !(replaces && core.unsynced.contains(inode)))
    co_return Status{};
  StatePtr state = core.State(inode);
  const Pin pin(core, state);
  uint64_t place = state->errors.unheard_place();
  if (replaces && !state->HoldsBack()) impl.writer.Push(state, true);  // bytes that are not sent yet need no extra trip
  if (!state->IsClean() && commit) {
    CO_TRY_ASSIGN(*commit, co_await impl.writer.FlushForRename(state));
  } else if (!state->IsClean()) {
    CO_TRY(co_await impl.writer.Flush(state));
  }
  CO_TRY(state->errors.Report(&place));
  if (replaces) co_return co_await impl.fsync.Stabilize(state);
  co_return Status{};
}

static Task<Status> AwaitCommit(EngineImpl& impl, InodeId inode, std::shared_ptr<EarlyCommit> commit) {
  CO_TRY(co_await WriteOutBeforeRename(impl, inode, nullptr));
  // The commit's error may already have been reported to a file handle, so that the call above missed it.
  co_return commit->outcome;
}

Task<Result<Engine::Renamed>> Engine::Rename(const Cred& cred, InodeId parent, std::string_view name,
                                             InodeId new_parent, std::string_view new_name, uint32_t flags,
                                             const Attr* unchanged) {
  CO_TRY(CheckName(name));
  CO_TRY(CheckName(new_name));
  const uint64_t session = impl_->core.session.id();
  const bool unsynced = !impl_->core.to_write.empty() || !impl_->core.unsynced.empty() || impl_->core.unstable > 0;
  const InodeId* cached = impl_->names.Find(new_parent, std::string(new_name));
  const bool replaces = !(flags & RENAME_NOREPLACE) && (!unchanged || unchanged->inode);
  // Only a rename that replaces a file must wait for a disk. So if the new name may be unused, try that first.
  if (unsynced && flags == 0 && !unchanged && !(cached && *cached)) {
    Result<Renamed> renamed = co_await Rename(cred, parent, name, new_parent, new_name, RENAME_NOREPLACE);
    if (renamed || renamed.error().code != ErrorCode::kExists) co_return renamed;
  }
  if (unsynced && (flags & RENAME_EXCHANGE)) {
    CO_TRY_ASSIGN(const Attr other, co_await Lookup(cred, new_parent, new_name));
    CO_TRY(co_await WriteOutBeforeRename(*impl_, other.inode, nullptr, true));
  }
  const InodeId* known = impl_->core.leases.FindName(parent, std::string(name));
  InodeId source = known ? *known : InodeId();
  if (!known && (impl_->core.MayLackWrites() || (replaces && unsynced))) {
    Result<Attr> found = co_await Lookup(cred, parent, name);
    if (found) source = found->inode;
  }
  if (replaces && unsynced && impl_->core.Find(source)) impl_->closed.NoteSave(cred.process);
  std::shared_ptr<EarlyCommit> commit;
  CO_TRY(co_await WriteOutBeforeRename(*impl_, source, unchanged ? nullptr : &commit, replaces));
  pb::RenameRequest request;
  request.set_parent(parent.value);
  FillText(request.mutable_name(), name);
  request.set_new_parent(new_parent.value);
  FillText(request.mutable_new_name(), new_name);
  request.set_flags(flags);
  const UnderWay::Mark removal = impl_->names.BeginRemoval();
  co_await impl_->opens.ReportBeforeRemoval(impl_->names.Find(new_parent, request.new_name()));
  known = impl_->core.leases.FindName(parent, request.name());
  // A rename that replaces a file should wait for the metaserver only once. With exclusive leases on the target and its
  // directory, wait here for the commit of the source's size, so that the rename can be asynchronous. Otherwise send
  // the rename right after the commit, and wait only for the rename.
  const InodeId* target = impl_->names.Find(new_parent, request.new_name());
  const bool replaces_own = target && *target && impl_->core.leases.Own(*target) && impl_->core.leases.Own(new_parent);
  if (commit && (commit->ended || replaces_own || (known && *known != source))) {
    CO_TRY(co_await AwaitCommit(*impl_, source, commit));
    commit = nullptr;
  }
  if (cred.under_lock && impl_->core.session.id() != session) co_return LockLost();
  if (commit) {
    request.set_committed_size(commit->size);
    request.set_committed_mtime_ns(commit->mtime_ns);
  }
  if (unchanged) {
    request.set_if_unchanged(true);
    request.set_replaced(unchanged->inode.value);
    request.set_replaced_change(unchanged->change);
    CO_TRY(co_await WriteOutUnlessOpen(*impl_, unchanged->inode));
  } else if (std::optional<Renamed> early = impl_->early.Rename(impl_->core.session.Acting(cred), request)) {
    co_return std::move(*early);
  }
  if (const InodeId* there = impl_->names.Find(new_parent, request.new_name()); !commit)
    impl_->ahead.Removes(cred, pb::RENAME, there && *there ? new_parent : parent);
  const NameChanges::Request change(impl_->names, parent, name), new_change(impl_->names, new_parent, new_name);
  const CallKind kind = cred.under_lock ? CallKind::kUnderLock : CallKind::kMutate;
  Result<pb::RenameResponse> response =
      co_await impl_->core.session.Call<pb::RenameResponse>(pb::RENAME, request, cred, kind);
  LeaseBook& leases = impl_->core.leases;
  const bool from = response && impl_->core.AttrOf(response->directory(), change.since()).leased;
  const bool to =
      response && (parent == new_parent ? from : impl_->core.AttrOf(response->new_directory(), change.since()).leased);
  const InodeId inode(response ? response->inode() : 0), replaced(response ? response->replaced_inode() : 0);
  // RENAME_WHITEOUT leaves a new inode under the old name. The answer does not identify it, so don't cache that name.
  leases.ChangedName(parent, name, flags & RENAME_EXCHANGE ? replaced : InodeId(), from && !(flags & RENAME_WHITEOUT));
  leases.ChangedName(new_parent, new_name, inode, to);
  if (commit && !response && response.error().code == ErrorCode::kStale) {
    CO_TRY(co_await AwaitCommit(*impl_, source, commit));
    // The commit succeeded, but the file changed again before the rename, so start over.
    co_return co_await Rename(cred, parent, name, new_parent, new_name, flags);
  }
  if (!response) {
    Error why = co_await WhyNotRemoved(*impl_, cred, parent, name, response.error());
    co_return Fail(std::move(why));
  }
  for (InodeId changed : {inode, replaced}) {
    leases.Changed(changed);
    // The answer lacks these inodes' new attributes, so refetch them for open files. After a lost lease, the client
    // needs an open file's current change counter to tell whether another client has changed it.
    if (StatePtr state = impl_->core.Find(changed); state && state->opens.count() > 0)
      impl_->core.RefreshInBackground(std::move(state));
  }
  if (leases.FindPath(new_parent) && !leases.IsDirectory(inode)) impl_->leases.HandBack(inode);
  Renamed renamed{inode, FromProto(response->replaced())};
  renamed.replaced.inode = replaced;
  co_return renamed;
}

Task<Result<DirPage>> Engine::ReadDir(const Cred& cred, InodeId inode, uint64_t cookie, uint32_t max_entries,
                                      uint32_t max_bytes, bool with_attr) {
  if (impl_->core.session.numbers().IsList(inode))
    co_return co_await impl_->lists.Read(cred, inode, cookie, max_entries);
  impl_->core.activity.Lists(cred, inode);
  pb::ReadDirRequest request;
  request.set_inode(inode.value);
  request.set_cookie(cookie <= 2 ? 0 : cookie);
  request.set_max_entries(max_entries);
  request.set_max_bytes(max_bytes);
  request.set_with_attr(with_attr);
  Result<DirPage> page = co_await impl_->ahead.Read(cred, std::move(request));
  if (const InodeId list = impl_->lists.Above(inode); page && list) page->parent = list;
  co_return page;
}

Task<Status> Engine::FsyncDir(const Cred& cred, InodeId inode) {
  if (impl_->core.IsVirtual(inode)) co_return Status{};
  pb::FsyncRequest request;
  request.set_inode(inode.value);
  Core& core = impl_->core;
  EarlyCalls& early = impl_->early.calls();
  Result<pb::FsyncResponse> response;
  // The metaserver answers FSYNC after earlier asynchronous operations. If it has refused one of those, the client may
  // resend it, so wait for that and sync again.
  do {
    co_await early.Reviewed();
    if (core.session.IsAllDurable() && core.leases.HeldSince(inode, core.synced_at) && core.leases.Own(inode)) break;
    const uint64_t asked = core.leases.Now();
    response = co_await core.session.Call<pb::FsyncResponse>(pb::FSYNC, request, cred, CallKind::kMutate);
    if (response) core.synced_at = asked;
  } while (early.IsReviewing());
  const bool lost = early.TakeLoss(inode);
  if (!response && !lost) co_return Fail(std::move(response).error());
  CO_TRY(impl_->succession.ReportLoss(&JournalHead::lost_names));
  if (lost) co_return EarlyCalls::Loss();
  co_return Status{};
}

}  // namespace shoal::client
