// How a DiskCache serves `shoal cache warm`, `show` and `drop`.
#include <algorithm>

#include "client/disk_cache/disk_cache.h"

namespace shoal::client {
namespace {

using CacheAction = CacheRequest::Action;

// MiB read per `shoal cache` request. Keep it small: an upgrade of the mount waits for the running request.
constexpr uint64_t kSlicesReadAtOnce = 4;
constexpr Duration kSparedFromUsers = std::chrono::hours(1);

// Returns how many bytes of a file of `size` bytes lie in `blocks` of its slice number `slice`.
uint64_t BytesIn(const BlockSet& blocks, uint64_t slice, uint64_t size) {
  const uint64_t length = std::min<uint64_t>(size - slice * kSliceBytes, kSliceBytes);
  const auto whole = static_cast<uint32_t>(length / kBlockSize);
  return (blocks & BlockRange(0, whole)).count() * kBlockSize +
         (whole < kSliceBlocks && blocks[whole] ? length % kBlockSize : 0);
}

}  // namespace

Task<Status> DiskCache::ServeSlice(StatePtr state, uint64_t slice, CacheRequest request, Tally cached,
                                   BlockSet* fetched) {
  CO_TRY_ASSIGN(const ChunkId chunk, co_await ChunkOf(state, slice));
  const Slice where{chunk, static_cast<uint32_t>(slice % kChunkSlices)};
  if (!chunk) {
    if (request.action != CacheAction::kDrop) cached->set();
    co_return Status();
  }
  if (request.action == CacheAction::kShow || request.action == CacheAction::kDrop) {
    *cached = store_.Has(where);
    if (request.action == CacheAction::kShow) co_return Status();
    store_.Drop(where);
    // The file may once have been longer, so at its last slice also drop the rest of the chunk.
    const bool is_last = (slice + 1) * kSliceBytes >= state->size();
    for (uint32_t number = where.number + 1; is_last && number < kChunkSlices; ++number) store_.Drop({chunk, number});
    co_return Status();
  }
  const std::optional<DataStamp> stamp = tables_.StampOf(*state);
  if (!stamp || slice * kSliceBytes >= state->size()) co_return Status();
  const uint64_t length = std::min<uint64_t>(state->size() - slice * kSliceBytes, kSliceBytes);
  const FileBlocks blocks{state, *stamp, slice, 0, static_cast<uint32_t>((length + kBlockSize - 1) / kBlockSize)};
  const int64_t spared = WallClock() - (request.privileged ? 0 : kSparedFromUsers.count());
  const BlockStore::Use use{true, std::min(request.began_ns, spared)};
  CO_TRY_ASSIGN(const BlockStore::Found found, co_await Find(blocks, chunk, use));
  *cached = found.good;
  if (request.action == CacheAction::kVerify) co_return Status();
  std::vector<Gap> gaps = GapsIn(blocks, found.good);
  // A range to be fetched may span blocks that are already cached. Count those only once they are stored again.
  for (const Gap& gap : gaps) *cached &= ~BlockRange(gap.first, gap.count);
  std::erase_if(gaps, [&](const Gap& gap) { return !store_.MakeRoom(where, gap.first, gap.count, use); });
  for (const Gap& gap : gaps) *fetched |= BlockRange(gap.first, gap.count);
  co_return co_await FillGaps(blocks, chunk, use, &gaps, cached);
}

Task<Result<CacheReport>> DiskCache::Serve(StatePtr state, CacheRequest request) {
  co_await store_.Loaded(true);
  const bool reads = request.action == CacheAction::kVerify || request.action == CacheAction::kWarm;
  if (!reads) {
    const bool flushed = co_await store_.Flush();
    const bool can_drop = flushed && store_.IsReadable();
    if (request.action != CacheAction::kShow && !can_drop) co_return Fail(ErrorCode::kIo, store_.Trouble());
  }
  const uint64_t faults = store_.faults();
  if (request.action == CacheAction::kDropAll) {
    const CacheReport all{.cached = store_.used()};
    store_.DropAll();
    const bool flushed = co_await store_.Flush();
    if (!flushed || store_.faults() != faults) co_return Fail(ErrorCode::kIo, store_.Trouble());
    co_return all;
  }
  const uint64_t size = state->size();
  CacheReport report{.end = size, .file_size = size};
  if (request.offset >= size) co_return report;
  const uint64_t first = request.offset / kSliceBytes, step = reads ? kSlicesReadAtOnce : kChunkSlices;
  report.end = std::min(size, (first / step + 1) * step * kSliceBytes);
  CO_TRY(co_await ChunkOf(state, first));  // locate the chunk once, before the parallel tasks need it
  struct Outcome {
    Status status;
    Tally cached = std::make_shared<BlockSet>();
    BlockSet fetched;
  };
  std::vector<Outcome> outcomes((report.end - 1) / kSliceBytes + 1 - first);
  TaskGroup slices(core_.loop);
  for (size_t i = 0; i < outcomes.size(); ++i)
    slices.Spawn(ServeSlice(state, first + i, request, outcomes[i].cached, &outcomes[i].fetched), &outcomes[i].status);
  co_await slices.Join();
  const bool flushed = co_await store_.Flush();
  if (request.action == CacheAction::kDrop && (!flushed || store_.faults() != faults))
    co_return Fail(ErrorCode::kIo, store_.Trouble());
  for (size_t i = 0; i < outcomes.size(); ++i) {
    CO_TRY(outcomes[i].status);
    report.cached += BytesIn(*outcomes[i].cached, first + i, size);
    report.fetched += BytesIn(outcomes[i].fetched, first + i, size);
  }
  co_return report;
}

}  // namespace shoal::client
