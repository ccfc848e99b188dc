#include "chunkserver/ops/building.h"

#include <algorithm>

#include "chunkserver/ops/new_copy.h"
#include "chunkserver/replica/part_label.h"
#include "common/base/fault_point.h"
#include "common/os/processors.h"

namespace shoal {
namespace {

constexpr uint32_t kPieceBlocks = kMaxIo / kBlockSize;
constexpr int kBuildLanes = 3;  // concurrent block ranges per build, so that network, processor and disk overlap
// Limit on the block ranges being built at once. Each holds its inputs in memory: up to k MiB for k data parts, and k
// MiB more for each input that must be decoded.
constexpr size_t kPoolPieces = 12;
constexpr Duration kPaceNap = 50ms;  // how often a rate-limited build checks for cancellation while it sleeps

}  // namespace

BuildPool::BuildPool(EventLoop& loop)
    : arithmetic("coding", 2 * kPoolPieces, std::max(1u, UsableProcessors() / 2), Duration{0}), freed(loop) {}

uint64_t BytesOfEntries(std::span<const uint64_t> entries) {
  return (entries.size() - static_cast<size_t>(std::ranges::count(entries, uint64_t{0}))) * kBlockSize;
}

uint64_t KnownDigestOf(std::span<const uint64_t> table) {
  return std::ranges::count(table, kUnreadable) == 0 ? DigestOfEntries(table) : 0;
}

Task<Result<std::shared_ptr<Replica>>> Building::Run(ReplicaStore& store) {
  CO_TRY_ASSIGN(Disk * disk, store.ChooseDisk(BytesOfEntries(content_.table()), reserve(), ChunkId{request_.chunk()}));
  const ReplicaHeader header{ChunkId{request_.chunk()}, InstanceId{request_.instance()},
                             ChunkVersion{request_.version()}, store.cluster(),
                             LabelOf(request_.part(), request_.coding())};
  CO_TRY_ASSIGN(copy_, co_await BeginCopy(loop_, *disk, header, priority()));
  FAULT_POINT("build:begun");
  TaskGroup lanes(loop_);
  for (int i = 0; i < kBuildLanes; ++i) lanes.Spawn(RunLane());
  co_await lanes.Join();
  if (GoesOn()) status_ = co_await Finish();
  if (GoesOn()) co_return copy_;
  co_await DiscardCopy(loop_, copy_);
  co_return Fail(status_.error());
}

bool Building::GoesOn() {
  if (status_) status_ = wanted_();
  return status_.has_value();
}

Task<void> Building::Pace(uint64_t bytes) {
  if (request_.max_bytes_per_second() == 0) co_return;
  due_ += std::chrono::nanoseconds(bytes * 1'000'000'000 / request_.max_bytes_per_second());
  for (const SteadyTime due = due_; Now() < due && GoesOn();) {
    auto nap = loop_.Sleep(std::min<Duration>(due - Now(), kPaceNap));
    co_await nap;
  }
}

Task<void> Building::RunLane() {
  const std::span<const uint64_t> table = TrimTable(content_.table());
  size_t& under_way = request_.background() ? pool_.background_pieces : pool_.pieces;
  while (next_ < table.size()) {
    while (table[next_] == 0) ++next_;
    const uint32_t first = next_;
    next_ = std::min(first + kPieceBlocks, static_cast<uint32_t>(table.size()));
    const std::span<const uint64_t> piece = TrimTable(table.subspan(first, next_ - first));
    co_await Pace(BytesOfEntries(piece));
    while (under_way >= kPoolPieces && GoesOn()) co_await pool_.freed.Wait();
    if (!GoesOn()) break;
    ++under_way;
    Status stored = co_await StorePiece(first, static_cast<uint32_t>(piece.size()));
    --under_way;
    pool_.freed.WakeAll();
    if (status_) status_ = std::move(stored);
  }
}

// Splits `data` into one write for each contiguous range of blocks, skipping holes and unreadable blocks.
std::vector<WriteOperation> Building::WritesOf(uint32_t first, const Buffer& data) const {
  const std::vector<uint64_t>& table = content_.table();
  const auto end = static_cast<uint32_t>(first + data.size() / kBlockSize);
  std::vector<WriteOperation> writes;
  for (uint32_t block = first; block < end; ++block) {
    const uint32_t begin = block;
    while (block < end && table[block] != 0 && !content_.unreadable().contains(block)) ++block;
    if (block == begin) continue;
    WriteOperation& write = writes.emplace_back();
    write.ranges.push_back({begin * kBlockSize, (block - begin) * kBlockSize});
    write.checksums.assign(table.begin() + begin, table.begin() + block);
    write.payload = data.Slice(size_t{begin - first} * kBlockSize, write.ranges[0].length);
  }
  return writes;
}

Task<Status> Building::StorePiece(uint32_t first, uint32_t count) {
  CO_TRY_ASSIGN(const Buffer data, co_await content_.Make(first, count));
  const std::vector<WriteOperation> writes = WritesOf(first, data);
  Disk& disk = copy_->disk;
  OnQueue store(loop_, disk.work().For(copy_->chunk, priority()), [&]() -> Status {
    for (const WriteOperation& write : writes) {
      TRY(VerifyPayload(write));
      TRY(disk.CheckSpace(write.payload.size(), reserve()));
      const Result<WriteEffect> effect = copy_->file()->Apply(write, disk.intent(), &disk.direct_io());
      if (!effect) {
        disk.Note(effect.error());
        return Fail(effect.error());
      }
      disk.AddUsed(effect->allocated_bytes);
    }
    return {};
  });
  co_return co_await store;
}

Task<Status> Building::Finish() {
  const std::vector<uint64_t>& table = content_.table();
  std::vector<BlockChange> unreadable;
  for (uint32_t block : content_.unreadable()) unreadable.push_back({block, table[block]});
  OnQueue finish(loop_, copy_->disk.work().For(copy_->chunk, priority()), [&]() -> Status {
    TRY(copy_->file()->Lose(unreadable));
    TRY_ASSIGN(const std::vector<uint64_t> stored, copy_->file()->ReadTable());
    const uint64_t digest = KnownDigestOf(stored);
    if (stored == table && (digest == 0 || request_.digest() == 0 || digest == request_.digest())) return {};
    return Fail(ErrorCode::kChecksumMismatch, "what was built has other checksums than are on record");
  });
  Status finished = co_await finish;
  if (!finished) copy_->disk.Note(finished.error());
  co_return finished;
}

}  // namespace shoal
