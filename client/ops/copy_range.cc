// copy_file_range: whole chunks are shared once the cluster uses that, whole blocks go from chunkserver to chunkserver,
// and what is left goes through this client.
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
constexpr uint64_t kWorthServers = 1 << 20;  // less is gathered here and written later: that answers sooner

// A clone was refused. The handles allow a copy whatever the files' modes are by now, and whoever opened the source.
bool MayCopyInstead(ErrorCode code) { return code == ErrorCode::kAccessDenied || code == ErrorCode::kNotSupported; }

// Whether there may be a hole among these bytes of a file, from `offset` on.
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

// One copy_file_range. Positions are counted from the beginning of the range, in both files.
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
  // The servers copy what they have: where the file has just been made longer, the metaserver must know (EndOfData in
  // reader.cc).
  if (source_->size() > source_->attr.size) co_await parts_.writer.Flush(source_);
  co_await parts_.writer.Settle(source_);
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

// All that is left of a small file, in one read. Nothing: there may be holes.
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

// Data and holes in turn. Gives how much there was: the source may have become shorter.
Task<Result<uint64_t>> RangeCopy::CopyParts(uint64_t done, uint64_t length) {
  while (done < length) {
    Result<uint64_t> data = co_await engine_.SeekData(from_, from_offset_ + done);
    length = std::min(length, std::max(source_->size(), from_offset_ + done) - from_offset_);
    if (done == length) break;
    uint64_t data_at = data ? std::min(*data, from_offset_ + length) : from_offset_ + length;
    if (!data && data.error().code != ErrorCode::kNoDevice) co_return Fail(std::move(data).error());
    uint64_t hole = data_at - (from_offset_ + done);
    CO_TRY(co_await parts_.leases.Acquire(target_, LeaseMode::kExclusive));  // its size may be another mount's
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
    // Pieces end at whole MiBs of the source, so that no block is read twice.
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

// The part that lies in one chunk of each file. 0: the servers can't. The checksums are those of a replica that is not
// in doubt: wherever the bytes come from, they are the right ones if they match.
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
    if (std::ranges::find(sums, 0) != sums.end()) break;  // a hole was made there since
    target_->uncommitted.AddEditor(to_.cred().uid);
    ops.push_back(parts_.writer.AddCopy(target_, to_index, static_cast<uint32_t>((to + at) % kChunkSize),
                                        {location, offset}, std::move(sums)));
  }
  co_await parts_.writer.SettleChunk(target_, to_index);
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
  // As generic_copy_file_checks() in Linux's fs/read_write.c, which does not know the flags of a mount's files.
  CO_TRY(co_await CheckFlags(*this, impl_->core.leases.Find(to.inode()), to.inode(), to.cred(), FS_IMMUTABLE_FL));
  RangeCopy copy(*this, *impl_, from, from_offset, to, to_offset);
  Result<uint64_t> copied = co_await copy.Run(length);
  co_return copied;
}

}  // namespace shoal::client
