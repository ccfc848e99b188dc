// Implements copy_file_range. If the cluster already uses clones or snapshots, whole chunks are shared instead of
// copied. Long runs of whole blocks are copied directly between chunkservers, and the rest passes through this client.
#include <fcntl.h>
#include <linux/falloc.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "client/base/set_ids.h"
#include "client/ops/engine_impl.h"
#include "client/ops/flag_check.h"
#include "common/cluster/file_flags.h"

namespace shoal::client {
namespace {

constexpr size_t kCopyPiece = 4 << 20;
// Smaller ranges are copied through this client, which returns sooner because it can buffer the writes.
constexpr uint64_t kWorthServers = 1 << 20;

// Returns whether to copy the bytes after a clone was refused with `code`. kAccessDenied does not forbid a copy: the
// open handles permit it, whatever the files' modes are now and whoever opened the source.
bool MayCopyInstead(ErrorCode code) { return code == ErrorCode::kAccessDenied || code == ErrorCode::kNotSupported; }

// Returns whether `bytes`, which were read at file offset `offset`, contain an aligned block of zeros, which may be a
// hole.
bool MayHaveHole(const Payload& bytes, uint64_t offset) {
  static constexpr std::array<uint8_t, kBlockSize> kZeros{};
  uint64_t at = offset;
  for (const Buffer& part : bytes) {
    for (uint64_t block = (at + kBlockSize - 1) / kBlockSize * kBlockSize; block + kBlockSize <= at + part.size();
         block += kBlockSize) {
      if (std::memcmp(part.data() + (block - at), kZeros.data(), kBlockSize) == 0) return true;
    }
    at += part.size();
  }
  return false;
}

// The state of one copy_file_range call. The positions that its methods take are relative to the start of the range, in
// both files.
class RangeCopy {
 public:
  RangeCopy(Engine& engine, EngineImpl& parts, Handle& from, uint64_t from_offset, Handle& to, uint64_t to_offset)
      : engine_(engine),
        parts_(parts),
        from_(from),
        to_(to),
        source_(from.state()),
        target_(to.state()),
        from_offset_(from_offset),
        to_offset_(to_offset),
        how_{.kill_suid_sgid = !MayKeepSetIds(parts.core.session.Acting(to.cred())), .append = false} {}
  Task<Result<uint64_t>> Run(uint64_t length);

 private:
  Task<Result<std::optional<uint64_t>>> CopySmall(uint64_t length);
  Task<Result<uint64_t>> CopyParts(uint64_t done, uint64_t length);
  Task<Result<uint64_t>> CopyData(uint64_t begin, uint64_t length);
  Task<Result<uint64_t>> CopyOnServers(uint64_t begin, uint64_t length);
  Task<Status> AcquireTarget(uint64_t begin, uint64_t length);

  Engine& engine_;
  EngineImpl& parts_;
  Handle& from_;
  Handle& to_;
  const StatePtr source_, target_;
  const uint64_t from_offset_, to_offset_;
  const WriteHow how_;
};

Task<Result<uint64_t>> RangeCopy::Run(uint64_t length) {
  CO_TRY(co_await parts_.leases.Acquire(source_, LeaseMode::kShared));
  CO_TRY(parts_.core.CheckLocks(from_));
  if (source_ != target_ && source_->size() - std::min(from_offset_, source_->size()) < kWorthServers) {
    Result<std::optional<uint64_t>> copied = co_await CopySmall(length);
    if (!copied) co_return Fail(std::move(copied).error());
    if (*copied) co_return **copied;
  }
  // If this client has extended the source, commit the new size first. The chunkservers copy whatever they have stored,
  // and beyond the committed size that may be a dead client's leftover bytes (see EndOfData in reader.cc).
  if (source_->size() > source_->attr.size) {
    CO_TRY(co_await parts_.writer.Flush(source_));
  }
  CO_TRY(co_await parts_.writer.Settle(source_));
  if (from_offset_ >= source_->size()) co_return 0;
  length = std::min(length, source_->size() - from_offset_);
  if (source_ == target_ && from_offset_ < to_offset_ + length && to_offset_ < from_offset_ + length) {
    co_return Fail(ErrorCode::kInvalidArgument, "the ranges overlap");
  }
  if (to_offset_ > kMaxFileSize || length > kMaxFileSize - to_offset_) {
    co_return Fail(ErrorCode::kFileTooBig, "a file can have at most 4 PiB");
  }
  uint64_t shared = 0;
  if (parts_.core.shares_chunks && length >= kWorthServers) {
    Result<uint64_t> cloned = co_await engine_.CloneRange(from_, from_offset_, to_, to_offset_, length, true);
    if (!cloned && !MayCopyInstead(cloned.error().code)) co_return cloned;
    shared = cloned.value_or(0);
    if (shared == length) co_return length;
  }
  Result<uint64_t> copied = co_await CopyParts(shared, length);
  if (!copied) co_return copied;
  length = *copied;
  CO_TRY(co_await AcquireTarget(0, length));
  if (target_->size() < to_offset_ + length) {
    target_->uncommitted.AddEditor(to_.cred().uid);
    parts_.writer.Extend(target_, to_offset_ + length);
  }
  co_return length;
}

// Copies a range near the end of the source, under 1 MiB, with a single read. Returns the bytes copied, or nullopt
// without copying if the range may contain holes.
Task<Result<std::optional<uint64_t>>> RangeCopy::CopySmall(uint64_t length) {
  Result<Payload> bytes = co_await engine_.Read(from_, from_offset_, std::min(length, kWorthServers));
  if (!bytes) co_return Fail(std::move(bytes).error());
  if (MayHaveHole(*bytes, from_offset_)) co_return std::nullopt;
  uint64_t done = 0;
  for (Buffer& part : *bytes) {
    const size_t size = part.size();
    Result<uint64_t> written = co_await engine_.Write(to_, to_offset_ + done, std::move(part), how_);
    if (!written) co_return Fail(std::move(written).error());
    done += size;
  }
  co_return done;
}

// Copies the range from position `done` on, alternating between data and holes. Returns the range's final length, which
// is less than `length` if the source has shrunk.
Task<Result<uint64_t>> RangeCopy::CopyParts(uint64_t done, uint64_t length) {
  while (done < length) {
    Result<uint64_t> data = co_await engine_.SeekData(from_, from_offset_ + done);
    length = std::min(length, std::max(source_->size(), from_offset_ + done) - from_offset_);
    if (done == length) break;
    uint64_t data_at = data ? std::min(*data, from_offset_ + length) : from_offset_ + length;
    if (!data && data.error().code != ErrorCode::kNoDevice) co_return Fail(std::move(data).error());
    uint64_t hole = data_at - (from_offset_ + done);
    // Get the target's lease before using its size, which another client may have changed.
    CO_TRY(co_await parts_.leases.Acquire(target_, LeaseMode::kExclusive));
    if (hole > 0) {
      if (to_offset_ + done < target_->size()) {
        constexpr int kMode = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
        CO_TRY(co_await engine_.Fallocate(to_, kMode, to_offset_ + done, hole));
      }
      done += hole;
      continue;
    }
    Result<uint64_t> hole_at = co_await engine_.SeekHole(from_, data_at);
    if (!hole_at) co_return Fail(std::move(hole_at).error());
    uint64_t run = std::min(*hole_at - data_at, length - done);
    Result<uint64_t> copied = co_await CopyData(done, run);
    if (!copied) co_return copied;
    done += *copied;
    if (*copied < run) length = done;
  }
  co_return length;
}

Task<Result<uint64_t>> RangeCopy::CopyData(uint64_t begin, uint64_t length) {
  uint64_t done = 0;
  while (done < length) {
    const uint64_t at = from_offset_ + begin + done, to = to_offset_ + begin + done;
    if (length - done >= kWorthServers && at % kBlockSize == 0 && to % kBlockSize == 0) {
      Result<uint64_t> copied = co_await CopyOnServers(begin + done, length - done);
      if (!copied) co_return copied;
      if (how_.kill_suid_sgid && *copied > 0) target_->uncommitted.KillSetIds(to_.cred(), target_->attr.gid);
      done += *copied;
      if (*copied > 0) continue;
    }
    // End each read at a MiB boundary of the source, so that no block is read twice.
    size_t piece = std::min<uint64_t>(length - done, kCopyPiece - at % kMaxIo);
    Result<Payload> bytes = co_await parts_.reader.Read(source_, at, piece);
    if (!bytes) co_return Fail(std::move(bytes).error());
    size_t got = 0;
    for (Buffer& part : *bytes) {
      size_t size = part.size();
      Result<uint64_t> written = co_await engine_.Write(to_, to + got, std::move(part), how_);
      if (!written) co_return written;
      got += size;
    }
    done += got;
    if (got < piece) break;
  }
  co_return done;
}

Task<Status> RangeCopy::AcquireTarget(uint64_t begin, uint64_t length) {
  Core& core = parts_.core;
  for (const uint64_t end = to_offset_ + begin + length;;) {
    const QuotaCredit::Amount growth{.bytes = end - std::min(end, target_->size())};
    if (target_->writes_blocked) {
      co_await target_->progress.Wait();
    } else if (!core.gate.admits()) {
      co_await core.gate.WaitForChange();
    } else if (!parts_.leases.MayGather(*target_, false)) {
      CO_TRY(co_await parts_.leases.AcquireForWrite(target_, to_offset_ + begin, length));
    } else if (!core.credit.Spend(target_->credit_target(), growth)) {
      CO_TRY(co_await core.credit.Ask(to_.cred(), target_->credit_target(), growth));
    } else {
      break;
    }
  }
  if (parts_.core.stopping) co_return Fail(ErrorCode::kCancelled, "the client is stopping");
  CO_TRY(parts_.core.CheckLocks(from_));
  CO_TRY(parts_.core.CheckLocks(to_));
  co_return parts_.core.may_write;
}

// Has the chunkservers copy whole blocks directly, up to the next chunk boundary in either file. Returns the bytes
// copied, or 0 if the servers can't do it. The expected checksums come from a replica that is known to be current, so
// bytes that match them are right, whichever replica supplies them.
Task<Result<uint64_t>> RangeCopy::CopyOnServers(uint64_t begin, uint64_t length) {
  const uint64_t from = from_offset_ + begin, to = to_offset_ + begin;
  const uint64_t index = from / kChunkSize, to_index = to / kChunkSize;
  length = std::min({length / kBlockSize * kBlockSize, kChunkSize - from % kChunkSize, kChunkSize - to % kChunkSize});
  Result<LocationPtr> found = co_await parts_.locator.Find(source_, index);
  if (!found || !(*found)->chunk || !(*found)->written || (*found)->coded) co_return 0;
  Result<std::vector<uint64_t>> table = co_await parts_.reader.ReadTable(source_, index, *found);
  LocationPtr location = source_->locations.Find(index);
  if (!table || !location || location->coded || table->size() < kChunkSize / kBlockSize) co_return 0;
  CO_TRY(co_await AcquireTarget(begin, length));
  const uint64_t errors = target_->errors.count();
  std::vector<WriteOpPtr> ops;
  for (uint64_t at = 0; at < length; at += kMaxIo) {
    const auto offset = static_cast<uint32_t>((from + at) % kChunkSize);
    const auto first = table->begin() + offset / kBlockSize;
    std::vector<uint64_t> sums(first,
                               first + static_cast<ptrdiff_t>(std::min<uint64_t>(length - at, kMaxIo) / kBlockSize));
    if (std::ranges::find(sums, 0) != sums.end()) break;  // a hole has been punched here since the seek
    target_->uncommitted.AddEditor(to_.cred().uid);
    ops.push_back(parts_.writer.AddCopy(target_, to_index, static_cast<uint32_t>((to + at) % kChunkSize),
                                        {location, offset}, std::move(sums)));
  }
  CO_TRY(co_await parts_.writer.SettleChunk(target_, to_index));
  CO_TRY(target_->errors.Since(errors));
  uint64_t copied = 0;
  for (const WriteOpPtr& op : ops) {
    if (op->failure) co_return Fail(*op->failure);
    if (op->refused) break;
    copied += op->end - op->begin;
  }
  co_return copied;
}

}  // namespace

Task<Result<uint64_t>> Engine::CopyRange(Handle& from, uint64_t from_offset, Handle& to, uint64_t to_offset,
                                         uint64_t length) {
  CO_TRY(impl_->core.may_write);
  if (!to.writes()) co_return Fail(ErrorCode::kBadHandle, "the file is not open for writing");
  // Refuse an immutable target, as generic_copy_file_checks() in Linux's fs/read_write.c does. The kernel can't do that
  // for a FUSE mount, because it does not know the files' flags.
  CO_TRY(co_await CheckFlags(*this, impl_->core.leases.Find(to.inode()), to.inode(), to.cred(), FS_IMMUTABLE_FL));
  RangeCopy copy(*this, *impl_, from, from_offset, to, to_offset);
  Result<uint64_t> copied = co_await copy.Run(length);
  co_return copied;
}

}  // namespace shoal::client
