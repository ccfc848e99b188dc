#include "client/read/read_ahead.h"

#include <algorithm>
#include <utility>

namespace shoal::client {
namespace {

constexpr uint32_t kPlainReads = 4;  // this many small reads in a row are sent unchanged; later ones are widened
constexpr uint64_t kFirstWidened = 64 << 10;  // size of the first widened read; it then quadruples, up to 1 MiB
constexpr uint64_t kStrideBytes = 4 << 20;    // the most that is prefetched for a strided reader

// Returns whether a read has failed after waiting for the full timeout. A prefetch that failed this way is not
// repeated, so that the program does not wait that long twice.
bool HasTimedOut(const Error& error) {
  return error.code == ErrorCode::kTimeout || error.code == ErrorCode::kUnavailable;
}

}  // namespace

Task<void> ReadAhead::Fetch(std::shared_ptr<ReadAhead> self, std::shared_ptr<Block> block) {
  Result<Payload> result = co_await self->reader.Read(self->state, block->begin, block->end - block->begin);
  block->result = std::move(result);
  block->done = true;
  block->when = Core::Now();
  self->done.WakeAll();
}

std::shared_ptr<ReadAhead::Block> ReadAhead::NewBlock(uint64_t begin, uint64_t end) {
  auto block = std::make_shared<Block>();
  block->begin = begin;
  block->end = end;
  block->epoch = state->data_epoch;
  core.tasks.Spawn(Fetch(shared_from_this(), block));
  return block;
}

void ReadAhead::Discard(const std::shared_ptr<Block>& block) {
  std::erase_if(blocks, [&](const auto& entry) { return entry.second == block; });
  std::erase(records, block);
}

std::shared_ptr<ReadAhead::Block> ReadAhead::Find(uint64_t offset) const {
  if (!records.empty() && records.front()->Covers(offset)) return records.front();
  const auto it = blocks.find(offset / kBlock);
  return it != blocks.end() && it->second->Covers(offset) ? it->second : nullptr;
}

void ReadAhead::DropOld(uint64_t before) {
  const auto now = Core::Now();
  blocks.erase(blocks.begin(), blocks.lower_bound(before));
  const auto is_old = [&](const std::shared_ptr<Block>& block) {
    return block->epoch != state->data_epoch || (block->done && now - block->when > 1s);
  };
  const size_t unused = std::erase_if(blocks, [&](const auto& entry) { return is_old(entry.second); });
  if (!records.empty() && is_old(records.front())) {
    records.clear();
    stride = {};
  }
  if (unused > 0) run = 0;  // prefetched data was discarded, so go back to small fetches
}

bool ReadAhead::Expire() {
  DropOld(0);
  return !blocks.empty() || !records.empty();
}

// Fetches more than was asked for if the read continues a series of small reads. This is needed because the kernel
// reads partly written pages one at a time, without its own read-ahead.
void ReadAhead::Widen(uint64_t offset, size_t length) {
  if (std::exchange(run_epoch, state->data_epoch) != state->data_epoch || length > kSmallRead) run = 0;
  if (length > kSmallRead || Find(offset) || ++run <= kPlainReads) return;
  const uint64_t bytes = kFirstWidened << 2 * std::min(run - kPlainReads - 1, 2u);
  Begin(offset, std::min(offset + bytes, (offset / kBlock + 1) * kBlock));
}

// `follows` says that the read is sequential, or nearly so, which the rest of Advance sees to.
void ReadAhead::FollowStride(uint64_t offset, size_t length, bool follows) {
  if (!stride.Note(offset, length) || follows) return records.clear();
  while (!records.empty() && (records.front()->step < stride.steps())) records.pop_front();
  DropOld(0);
  if (!state->IsClean()) return;
  while (const std::optional<Stride::Range> range = stride.Next(state->size(), kStrideBytes)) {
    records.push_back(NewBlock(range->begin, range->end));
    records.back()->step = range->step;
  }
}

void ReadAhead::Advance(uint64_t offset, size_t length) {
  const bool sequential = offset == next;
  const bool follows = sequential || (bridges_gaps && offset > next && offset - next <= kSmallRead);
  next = offset + length;
  if (!sequential) window = 0;
  if (bridges_gaps) FollowStride(offset, length, follows);
  if (!follows) {
    run = 0;
    blocks.clear();
    return;
  }
  DropOld(offset / kBlock);
  Widen(offset, length);
  if (!sequential || core.options.read_ahead <= kSmallFileBytes || !state->IsClean()) return;
  window = std::min<uint64_t>(std::max(window * 2, kBlock), core.options.read_ahead);
  const uint64_t last = std::min(state->size(), next + window);
  for (uint64_t number = (next + kBlock - 1) / kBlock; number * kBlock < last; ++number) {
    if (!blocks.contains(number)) Begin(number * kBlock, (number + 1) * kBlock);
  }
}

Task<Result<Payload>> ReadAhead::Read(uint64_t offset, size_t length) {
  std::shared_ptr<ReadAhead> self = shared_from_this();
  Advance(offset, length);
  Payload payload;
  for (uint64_t at = offset; at < offset + length;) {
    uint64_t number = at / kBlock;
    const std::shared_ptr<Block> block = Find(at);
    if (!block) {
      // Not prefetched: read directly, up to the next block that is cached or being fetched.
      auto after = blocks.upper_bound(number);
      uint64_t stop = after == blocks.end() ? offset + length : std::min(offset + length, after->first * kBlock);
      Result<Payload> read = co_await reader.Read(state, at, stop - at);
      if (!read) co_return read;
      size_t got = PayloadSize(*read);
      for (Buffer& part : *read) payload.push_back(std::move(part));
      if (got < stop - at) break;
      at = stop;
      continue;
    }
    while (!block->done) co_await done.Wait();
    if (!block->result || block->epoch != state->data_epoch) {
      Discard(block);
      if (block->epoch == state->data_epoch && HasTimedOut(block->result.error()))
        co_return Fail(block->result.error());
      continue;  // the prefetch failed or is outdated, so the next iteration reads directly
    }
    size_t skip = at - block->begin;
    size_t want = std::min<uint64_t>(offset + length, block->end) - at;
    size_t got = 0;
    for (const Buffer& part : *block->result) {
      if (skip >= part.size()) {
        skip -= part.size();
        continue;
      }
      size_t n = std::min(part.size() - skip, want - got);
      if (n == 0) break;
      payload.push_back(part.Slice(skip, n));
      skip = 0;
      got += n;
    }
    at += got;
    if (got == want) continue;
    if (at >= state->size()) break;
    // The block is short because the file has grown since it was fetched. Discard it, and read the rest directly.
    Discard(block);
  }
  // At the end of the file, free the blocks now, since the file may stay open for a long time.
  if (offset + length >= state->size()) blocks.clear();
  co_return payload;
}

}  // namespace shoal::client
