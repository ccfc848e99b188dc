// The operations on attributes: stat, chmod and the like, truncate, extended attributes, statfs.
#include "client/base/xattrs.h"
#include "client/ops/engine_impl.h"
#include "client/ops/flag_check.h"
#include "common/cluster/acl.h"
#include "common/cluster/file_flags.h"
#include "common/cluster/service_records.h"

namespace shoal::client {
namespace {

Task<Result<Attr>> FetchAttr(Core& core, const Cred& cred, InodeId inode, pb::GetAttrRequest request = {}) {
  request.set_inode(inode.value);
  const uint64_t since = core.leases.Now();
  CO_TRY_ASSIGN(const pb::AttrResponse response,
                co_await core.session.Call<pb::AttrResponse>(pb::GET_ATTR, request, cred, CallKind::kRead));
  co_return core.Seen(response.attr(), since);
}

// The inode is gone, or not for this caller.
bool IsOutOfReach(ErrorCode code) {
  return code == ErrorCode::kStale || code == ErrorCode::kNotFound || code == ErrorCode::kAccessDenied ||
         code == ErrorCode::kNotPermitted;
}

}  // namespace

Task<Result<Attr>> Engine::GetAttr(const Cred& cred, InodeId inode) {
  if (const Attr* known = impl_->core.leases.Find(inode)) {
    StatePtr state = impl_->core.Find(inode);
    co_return state ? WithLocal(*state, *known) : *known;
  }
  if (impl_->core.session.numbers().IsList(inode)) {
    CO_TRY_ASSIGN(const Attr directory, co_await GetAttr(cred, OriginOf(inode).inode));
    co_return SnapshotLists::AttrOf(inode, directory);
  }
  co_return co_await FetchAttr(impl_->core, cred, inode);
}

Task<Result<Attr>> Engine::GetAttrIfNoWriter(const Cred& cred, InodeId inode) {
  CO_TRY(impl_->core.CheckNoWriter(inode));
  pb::GetAttrRequest request;
  request.set_if_no_writer(true);
  co_return co_await FetchAttr(impl_->core, cred, inode, std::move(request));
}

const Attr* Engine::FindPathLease(InodeId directory) const { return impl_->core.leases.FindPath(directory); }

const Attr* Engine::UsePathLease(InodeId directory) { return impl_->core.leases.UsePath(directory); }

namespace {

pb::SetAttrRequest MakeRequest(InodeId inode, const AttrChange& change, bool opened) {
  pb::SetAttrRequest request;
  request.set_inode(inode.value);
  if (change.mode) request.set_mode(*change.mode & 07777);
  if (change.uid) request.set_uid(*change.uid);
  if (change.gid) request.set_gid(*change.gid);
  if (change.size) request.set_size(*change.size);
  if (change.atime_ns) request.set_atime_ns(*change.atime_ns);
  if (change.mtime_ns) request.set_mtime_ns(*change.mtime_ns);
  request.set_atime_now(change.atime_now);
  request.set_mtime_now(change.mtime_now);
  request.set_opened_for_write(opened);
  request.set_kill_suid_sgid(change.kill_suid_sgid);
  return request;
}

}  // namespace

Task<Result<Attr>> Engine::SetAttr(const Cred& cred, InodeId inode, const AttrChange& change, Handle* handle) {
  Core& core = impl_->core;
  if (change.size && *change.size > kMaxFileSize)
    co_return Fail(ErrorCode::kFileTooBig, "a file can have at most 4 PiB");
  const bool only_size = change.size && !change.mode && !change.uid && !change.gid && !change.atime_ns &&
                         !change.atime_now && !change.mtime_ns;
  if (handle && only_size) {
    if (std::optional<Attr> cut = impl_->admission.TryTruncate(*handle, *change.size)) co_return std::move(*cut);
  }
  pb::SetAttrRequest request = MakeRequest(inode, change, handle != nullptr);
  if (std::optional<Attr> early = impl_->early.SetAttr(core.session.Acting(cred), request)) co_return std::move(*early);
  StatePtr state = change.size ? core.State(inode) : core.Find(inode);
  if (!state) {
    const uint64_t since = core.leases.Now();
    Result<pb::AttrResponse> response =
        co_await core.session.Call<pb::AttrResponse>(pb::SET_ATTR, request, cred, CallKind::kMutate);
    if (!response) core.leases.Changed(inode);  // it may have been
    if (!response) co_return Fail(std::move(response).error());
    co_return impl_->core.Seen(response->attr(), since, true);
  }
  Pin pin(core, state);
  // A write beside a change of the group would spend the old group's credit, and count for the new one.
  const bool blocks = change.size || (change.gid && !core.credit.HasNoOwnerLimits(inode));
  if (change.size) {
    CO_TRY(co_await impl_->writer.BeginTruncation(state, *change.size));
  } else if (blocks) {
    co_await impl_->writer.BlockWrites(state);
  }
  Status usable = handle && change.size ? core.CheckLocks(*handle) : Status();
  // What was written before must not change times or bits afterwards.
  if (!change.size && !state->IsClean()) usable = co_await impl_->writer.Flush(state);
  const uint64_t old_size = state->size();
  const CallKind kind = change.size ? Core::ChangeOf(*state) : CallKind::kMutate;
  const uint64_t since = core.leases.Now();
  Result<pb::AttrResponse> response;
  if (usable) response = co_await core.session.Call<pb::AttrResponse>(pb::SET_ATTR, request, cred, kind);
  else response = Fail(usable.error());
  Attr attr;
  if (response) ApplyAttr(*state, attr = core.AttrOf(response->attr(), since, true), true);
  else core.leases.Changed(inode);
  if (change.size) {
    if (response && old_size > *change.size) core.space.GiveBack(old_size - *change.size);
    state->locations.Forget(*change.size / kChunkSize, UINT64_MAX);
    if (response) state->writers.ForgetUnstable(*change.size, UINT64_MAX);
    if (response) impl_->stores.Cut(*state, *change.size);
    ++state->data_epoch;
    impl_->writer.AllowWrites(state);
    if (state->opens.count() > 0 && state->write_handles == 0) core.session.EndedWriting(inode);
  } else if (blocks) {
    impl_->writer.AllowWrites(state);
  }
  pin.Release();
  if (!response) co_return Fail(std::move(response).error());
  co_return WithLocal(*state, attr);
}

int64_t Engine::Clock() const { return impl_->core.session.Clock(); }

AccessTimes& Engine::atimes() { return impl_->atimes; }

Task<Result<std::string>> Engine::GetXattr(const Cred& cred, InodeId inode, std::string_view name) {
  if (const Attr* known = impl_->core.leases.Find(inode)) {
    std::optional<Result<std::string>> cached = CachedXattr(*known, impl_->core.session.Acting(cred), name);
    if (cached) co_return std::move(*cached);
  }
  if (impl_->core.session.numbers().IsList(inode)) co_return Fail(ErrorCode::kNoData);
  if (name == kCapabilityXattr) {
    CO_TRY(co_await impl_->writer.FlushIfDirty(inode));
  }
  pb::GetXattrRequest request;
  request.set_inode(inode.value);
  request.set_name(name.data(), name.size());
  Result<pb::GetXattrResponse> response =
      co_await impl_->core.session.Call<pb::GetXattrResponse>(pb::GET_XATTR, request, cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  co_return std::move(*response->mutable_value());
}

Task<Status> CheckFlags(Engine& engine, const Attr* known, InodeId inode, const Cred& cred, uint32_t forbidden) {
  if (known && IsUnrestricted(*known)) co_return Status{};
  Result<std::string> value = co_await engine.GetXattr(cred, inode, kFlagsXattr);
  // Other errors mean that the file has no flags.
  const ErrorCode code = value ? ErrorCode::kOk : value.error().code;
  if (code == ErrorCode::kTimeout || code == ErrorCode::kIo || code == ErrorCode::kCorrupt)
    co_return Fail(std::move(value).error());
  const uint32_t flags = value ? ParseFlags(*value).value_or(0) : 0;
  if (!(flags & forbidden)) co_return Status{};
  co_return Fail(ErrorCode::kNotPermitted, "the file is immutable or append-only");
}

Task<Status> Engine::SetXattr(const Cred& cred, InodeId inode, std::string_view name, std::string_view value,
                              uint32_t flags) {
  pb::SetXattrRequest request;
  request.set_inode(inode.value);
  request.set_name(name.data(), name.size());
  request.set_value(value.data(), value.size());
  request.set_flags(flags);
  if (impl_->early.SetXattr(impl_->core.session.Acting(cred), request)) co_return Status{};
  // What was written before comes first: it takes the capabilities away, and set-ID bits as the mode was then.
  if (name == kCapabilityXattr || name == kAccessAcl) {
    CO_TRY(co_await impl_->writer.FlushIfDirty(inode));
  }
  const uint64_t since = impl_->core.leases.Now();
  Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::SET_XATTR, request, cred, CallKind::kMutate);
  if (!response) {
    impl_->core.leases.Changed(inode);
    co_return Fail(std::move(response).error());
  }
  (void)impl_->core.Seen(response->attr(), since, true);
  co_return Status{};
}

Task<Result<std::vector<std::string>>> Engine::ListXattr(const Cred& cred, InodeId inode) {
  CO_TRY_ASSIGN(std::vector<std::string> names, co_await ListAllXattrs(cred, inode));
  std::erase_if(names, IsPinnedXattr);
  co_return names;
}

Task<Result<std::vector<std::string>>> Engine::ListAllXattrs(const Cred& cred, InodeId inode) {
  if (const Attr* known = impl_->core.leases.Find(inode)) {
    std::optional<std::vector<std::string>> cached = CachedXattrNames(*known, impl_->core.session.Acting(cred));
    if (cached) co_return std::move(*cached);
  }
  if (impl_->core.session.numbers().IsList(inode)) co_return std::vector<std::string>();
  pb::ListXattrRequest request;
  request.set_inode(inode.value);
  Result<pb::ListXattrResponse> response =
      co_await impl_->core.session.Call<pb::ListXattrResponse>(pb::LIST_XATTR, request, cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  std::vector<std::string> names(response->names().begin(), response->names().end());
  co_return names;
}

Task<Status> Engine::RemoveXattr(const Cred& cred, InodeId inode, std::string_view name) {
  pb::RemoveXattrRequest request;
  request.set_inode(inode.value);
  request.set_name(name.data(), name.size());
  if (impl_->early.RemoveXattr(impl_->core.session.Acting(cred), request)) co_return Status{};
  const uint64_t since = impl_->core.leases.Now();
  Result<pb::AttrResponse> response =
      co_await impl_->core.session.Call<pb::AttrResponse>(pb::REMOVE_XATTR, request, cred, CallKind::kMutate);
  if (!response) {
    impl_->core.leases.Changed(inode);
    co_return Fail(std::move(response).error());
  }
  (void)impl_->core.Seen(response->attr(), since, true);
  co_return Status{};
}

Task<Result<FsStat>> Engine::StatFs(const Cred& cred, InodeId inode) {
  pb::StatFsRequest request;
  if (!impl_->core.IsVirtual(inode)) request.set_inode(inode.value);  // no quota counts snapshots
  Result<pb::StatFsResponse> response =
      co_await impl_->core.session.Call<pb::StatFsResponse>(pb::STAT_FS, request, cred, CallKind::kRead);
  if (!response && request.inode() != 0 && IsOutOfReach(response.error().code))
    co_return co_await StatFs(cred, InodeId());
  if (!response) co_return Fail(std::move(response).error());
  FsStat stat;
  stat.capacity_bytes = response->capacity_bytes();
  stat.free_bytes = response->free_bytes();
  stat.inodes = response->inodes();
  stat.free_inodes = response->free_inodes();
  stat.copies = response->copies();
  if (response->has_used_bytes()) stat.used_bytes = response->used_bytes();
  co_return stat;
}

}  // namespace shoal::client
