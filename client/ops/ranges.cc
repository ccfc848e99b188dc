// The methods of Engine for ranges of open files: SEEK_DATA, SEEK_HOLE, listing extents, and taking space.
#include <linux/falloc.h>
#include <sys/stat.h>

#include <algorithm>

#include "client/ops/engine_impl.h"
#include "client/ops/flag_check.h"
#include "common/cluster/file_flags.h"
#include "common/cluster/nonzero_end.h"

namespace shoal::client {
namespace {

constexpr uint64_t kAskedAtOnce = 64;
// Most chunks that SEEK_DATA examines one by one. That covers 18 TiB, and takes a few seconds.
constexpr uint64_t kSearched = 300'000;
// How long fallocate retries for lack of space after this client has deleted data. Chunkservers that are not full
// delete replicas only after five seconds.
constexpr Duration kDeletion = 8s;

Task<uint64_t> FindExtent(EngineImpl& engine, Cred cred, InodeId inode, uint64_t index) {
  pb::FindExtentRequest request;
  request.set_inode(inode.value);
  request.set_first_index(index);
  Result<pb::FindExtentResponse> response =
      co_await engine.core.session.Call<pb::FindExtentResponse>(pb::FIND_EXTENT, request, cred, CallKind::kRead);
  // On an error, skip nothing. It will recur when the caller asks for the chunk.
  if (!response) co_return index;
  co_return response->found() ? std::max(index, response->index()) : kMaxFileSize / kChunkSize;
}

Task<Result<uint64_t>> Seek(EngineImpl& engine, StatePtr state, uint64_t offset, bool data) {
  CO_TRY(co_await engine.leases.Acquire(state, LeaseMode::kShared));
  CO_TRY(co_await engine.writer.Settle(state));
  uint64_t size = state->size();
  if (offset >= size) co_return Fail(ErrorCode::kNoDevice, "the offset is at or beyond the end of the file");
  for (uint64_t index = offset / kChunkSize, looked = 0; index * kChunkSize < size; ++index, ++looked) {
    // If FIND_EXTENT keeps failing, searching a huge hole chunk by chunk would take hours. So stop and
    // report data here, which lseek(2) allows.
    if (data && looked > kSearched) co_return index* kChunkSize;
    if (index > offset / kChunkSize && !state->locations.Find(index)) {
      if (data) index = co_await FindExtent(engine, state->cred, state->inode, index);
      if (index * kChunkSize >= size) break;
      CO_TRY(co_await engine.locator.Prefetch(state, index, std::min(kAskedAtOnce, size / kChunkSize - index + 1)));
    }
    uint64_t start = index * kChunkSize;
    uint64_t begin = std::max(offset, start);
    Result<LocationPtr> found = co_await engine.locator.Find(state, index);
    if (!found) co_return Fail(std::move(found).error());
    LocationPtr location = *found;
    if (!location->chunk || !location->written) {
      if (!data) co_return begin;
      continue;
    }
    Result<std::vector<uint64_t>> table = co_await engine.reader.ReadTable(state, index, location);
    // If the checksum table can't be read, treat the whole chunk as data, which lseek(2) allows.
    if (!table) {
      if (data) co_return begin;
      continue;
    }
    uint64_t end = std::min(size - start, kChunkSize);
    for (uint64_t at = begin - start; at < end; at = (at / kBlockSize + 1) * kBlockSize) {
      uint64_t block = at / kBlockSize;
      bool is_data = block < table->size() && (*table)[block] != 0;
      if (is_data == data) co_return start + at;
    }
  }
  if (data) co_return Fail(ErrorCode::kNoDevice, "there is no data after the offset");
  co_return size;
}

// Writes zeros to the parts of [offset, end) that cover less than a whole chunk; the metaserver removes whole chunks
// later. Returns false if there was nothing to write.
Task<Result<bool>> WriteZeros(EngineImpl& engine, const Handle& handle, uint64_t offset, uint64_t end) {
  const StatePtr& state = handle.state();
  // Other clients may have extended the file, and still have those writes buffered. Taking the exclusive lease makes
  // them flush.
  CO_TRY(co_await engine.leases.Acquire(state, LeaseMode::kExclusive));
  uint64_t last = std::min(end, (state->size() + kBlockSize - 1) / kBlockSize * kBlockSize);
  bool any = false;
  for (uint64_t at = offset; at < last;) {
    uint64_t index = at / kChunkSize;
    uint64_t start = index * kChunkSize;
    uint64_t stop = std::min(end, start + kChunkSize);
    if (stop - at < kChunkSize) {
      Result<LocationPtr> found = co_await engine.locator.Find(state, index);
      if (!found) co_return Fail(std::move(found).error());
      // The lease may have gone during that wait. Another client could then cache the old bytes, and write them back
      // from a mapping. A recall that is still running flushes the zeros first.
      if (!engine.core.WritesBack(state->inode)) {
        CO_TRY(co_await engine.leases.Acquire(state, LeaseMode::kExclusive));
      }
      CO_TRY(engine.core.CheckLocks(handle));
      if ((*found)->chunk && (*found)->written) {
        state->uncommitted.AddEditor(handle.cred().uid);
        engine.writer.AddZeros(state, index, static_cast<uint32_t>(at - start), static_cast<uint32_t>(stop - start));
        any = true;
      }
    }
    at = stop;
  }
  CO_TRY(co_await engine.writer.Flush(state));
  co_return any;
}

Task<Status> Allocate(EngineImpl& engine, const Handle& handle, int mode, uint64_t offset, uint64_t length) {
  const StatePtr& state = handle.state();
  const uint64_t errors = state->errors.count();
  CO_TRY(co_await engine.writer.Flush(state));
  bool zero = (mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE)) != 0;
  uint64_t end = offset + length;
  if (zero) {
    CO_TRY_ASSIGN(const bool written, co_await WriteZeros(engine, handle, offset, end));
    CO_TRY(state->errors.Since(errors));
    // The zeros were an ordinary write, which the flush has already committed. So FALLOCATE is needed only to remove
    // whole chunks, extend the file or clear set-id bits.
    const bool whole_chunks = (offset + kChunkSize - 1) / kChunkSize < end / kChunkSize;
    const bool grows = (mode & FALLOC_FL_KEEP_SIZE) == 0 && end > state->size();
    if (written && !whole_chunks && !grows && (state->attr.mode & (S_ISUID | S_ISGID)) == 0) co_return Status{};
  }
  pb::FallocateRequest request;
  request.set_inode(state->inode.value);
  request.set_mode(static_cast<uint32_t>(mode));
  request.set_offset(offset);
  request.set_length(length);
  const uint64_t since = engine.core.leases.Now();
  // If this client has just deleted data, retry for a while on ENOSPC, as writes do, since that space is about to be
  // freed.
  const SteadyTime deadline = Core::Now() + (engine.core.space.IsComing() ? kDeletion : Duration{0});
  const auto ask = [&] {
    return engine.core.session.Call<pb::AttrResponse>(pb::FALLOCATE, request, handle.cred(), Core::ChangeOf(*state));
  };
  CO_TRY(engine.core.CheckLocks(handle));
  Result<pb::AttrResponse> response = co_await ask();
  while (!response && FreeSpace::Refuses(response.error().code) && Core::Now() < deadline) {
    co_await engine.core.loop.Sleep(100ms);
    CO_TRY(engine.core.CheckLocks(handle));
    response = co_await ask();
  }
  if (!response) {
    engine.core.MayBeCut(state->inode);
    co_return Fail(std::move(response).error());
  }
  if (zero) {
    state->locations.Forget(offset / kChunkSize, end / kChunkSize);
    // Forget the unsynced writes to the chunks that were removed. Keep tracking partly zeroed chunks: their zeros are
    // unsynced writes too, and fsync must notice if the old bytes come back.
    const uint64_t first = (offset + kChunkSize - 1) / kChunkSize, behind = end / kChunkSize;
    if (first < behind) state->writers.ForgetUnstable(first * kChunkSize, behind * kChunkSize);
  }
  ++state->data_epoch;
  if (response->has_attr()) {
    (void)engine.core.Seen(response->attr(), since, true);
  } else {
    CO_TRY(co_await engine.core.Refresh(state));
  }
  co_return Status{};
}

// Returns whether overwriting `bytes`, which the file has at `offset`, may need more space. A hole reads as zeros.
bool MayNeedSpace(const EngineImpl& engine, const InodeState& state, uint64_t offset, std::span<const uint8_t> bytes) {
  if (bytes.empty()) return false;
  for (const uint64_t at : {offset, offset + bytes.size() - 1}) {
    if (engine.admission.MayNeedCopy(state, at / kChunkSize)) return true;
  }
  for (size_t at = 0; at < bytes.size() && state.attr.allocated_bytes < state.size(); at += kBlockSize) {
    if (NonzeroEnd(bytes.subspan(at, std::min<size_t>(kBlockSize, bytes.size() - at))) == 0) return true;
  }
  return false;
}

}  // namespace

bool Engine::IsShortOfSpace() const { return !impl_->core.space.IsPlenty(); }

Task<Status> Engine::Reserve(Handle& handle, uint64_t offset, size_t length) {
  const InodeState& state = *handle.state();
  for (;;) {
    CO_TRY(co_await impl_->leases.Acquire(handle.state(), LeaseMode::kShared));
    const WriteHow how{.append = false, .if_version = state.data_version()};
    CO_TRY_ASSIGN(const Payload read, co_await Read(handle, offset, length));
    const Buffer bytes = Flatten(read);
    if (!MayNeedSpace(*impl_, state, offset, bytes.bytes())) co_return Status{};
    const Result<uint64_t> written = co_await Write(handle, offset, bytes, how);
    if (written) co_return Status{};
    if (written.error().code != ErrorCode::kWouldBlock) co_return Fail(written.error());
  }
}

Task<Result<uint64_t>> Engine::SeekData(Handle& handle, uint64_t offset) {
  Result<uint64_t> found = co_await Seek(*impl_, handle.state_, offset, true);
  CO_TRY(impl_->core.CheckLocks(handle));
  co_return found;
}

Task<Result<uint64_t>> Engine::SeekHole(Handle& handle, uint64_t offset) {
  Result<uint64_t> found = co_await Seek(*impl_, handle.state_, offset, false);
  CO_TRY(impl_->core.CheckLocks(handle));
  co_return found;
}

Task<uint64_t> Engine::SkipHoles(const Cred& cred, InodeId inode, uint64_t index) {
  return FindExtent(*impl_, cred, inode, index);
}

Task<Result<pb::GetExtentsResponse>> Engine::GetExtents(const Cred& cred, InodeId inode, uint64_t first_index,
                                                        uint32_t count) {
  StatePtr state = impl_->core.Find(inode);
  if (state && !state->IsClean()) {
    CO_TRY(co_await impl_->writer.Flush(state));
  }
  pb::GetExtentsRequest request;
  request.set_inode(inode.value);
  request.set_first_index(first_index);
  request.set_count(count);
  Result<pb::GetExtentsResponse> response =
      co_await impl_->core.session.Call<pb::GetExtentsResponse>(pb::GET_EXTENTS, request, cred, CallKind::kRead);
  co_return response;
}

Task<Status> Engine::Fallocate(Handle& handle, int mode, uint64_t offset, uint64_t length) {
  CO_TRY(impl_->core.may_write);
  if (length == 0) co_return Fail(ErrorCode::kInvalidArgument, "the length is zero");
  if (offset > kMaxFileSize || length > kMaxFileSize - offset)
    co_return Fail(ErrorCode::kFileTooBig, "a file can have at most 4 PiB");
  bool known = mode == 0 || mode == FALLOC_FL_KEEP_SIZE || mode == (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE) ||
               mode == FALLOC_FL_ZERO_RANGE || mode == (FALLOC_FL_ZERO_RANGE | FALLOC_FL_KEEP_SIZE);
  if (!known) co_return Fail(ErrorCode::kNotSupported, "fallocate mode " + std::to_string(mode) + " is not supported");
  StatePtr state = handle.state_;
  // Check the immutable and append-only flags here, because the metaserver would refuse only after the zeros were
  // written.
  if ((mode & ~FALLOC_FL_KEEP_SIZE) != 0) {
    CO_TRY(co_await CheckFlags(*this, impl_->core.leases.Find(state->inode), state->inode, handle.cred_,
                               FS_IMMUTABLE_FL | FS_APPEND_FL));
  }
  const Pin pin(impl_->core, state);
  if (impl_->leases.HasCaches()) {
    // Get the lease before blocking writes. Meanwhile, a recall can then still write dirty mapped pages back.
    CO_TRY(co_await impl_->writer.Flush(state));
    CO_TRY(co_await impl_->leases.Acquire(state, LeaseMode::kExclusive));
  }
  co_await impl_->writer.BlockWrites(state);
  Status status = co_await Allocate(*impl_, handle, mode, offset, length);
  impl_->writer.AllowWrites(state);
  co_return status;
}

}  // namespace shoal::client
