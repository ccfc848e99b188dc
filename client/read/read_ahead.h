// ReadAhead: prefetches the data that a sequential or strided reader will ask for next.
#pragma once

#include <deque>
#include <map>
#include <memory>

#include "client/read/reader.h"
#include "client/read/stride.h"

namespace shoal::client {

// Holds prefetched data of one file, in blocks of up to 1 MiB. A block is discarded if the file's data may have
// changed, or a second after it arrived. A series of small reads is also widened: each fetch asks for more than the
// last, up to a whole block. Owned by a Handle or the FilePrefetcher, and shared with the fetches in flight. Used on
// the engine's event loop.
struct ReadAhead : std::enable_shared_from_this<ReadAhead> {
  ReadAhead(Core& c, Reader& r, StatePtr s) : core(c), reader(r), state(std::move(s)), done(c.loop) {}

  static constexpr size_t kSmallRead = 32 << 10;

  // Reads like Reader::Read, but uses prefetched data, and prefetches more if the reads are sequential.
  Task<Result<Payload>> Read(uint64_t offset, size_t length);
  // Starts fetching the file's first MiB, for a reader that is expected to begin there.
  void Expect() { Begin(0, kBlock); }
  // Frees the blocks that are expired or outdated. Returns whether any block is left.
  bool Expire();

  // If true, small reads count as a series even if they skip a few pages, as the kernel does for pages that it has
  // cached.
  bool bridges_gaps = true;
  bool watched = false;  // whether the FilePrefetcher calls Expire periodically

 private:
  struct Block {
    uint64_t begin = 0, end = 0;  // file offsets; in `blocks`, within one aligned MiB
    Result<Payload> result = Payload();
    bool done = false;
    SteadyTime when{};
    uint64_t epoch = 0;
    int64_t step = 0;  // in `records`, the step of `stride` for which it was fetched

    bool Covers(uint64_t offset) const { return begin <= offset && offset < end; }
  };
  static constexpr uint64_t kBlock = 1 << 20;
  Task<void> Fetch(std::shared_ptr<ReadAhead> self, std::shared_ptr<Block> block);
  std::shared_ptr<Block> NewBlock(uint64_t begin, uint64_t end);
  void Begin(uint64_t begin, uint64_t end) { blocks[begin / kBlock] = NewBlock(begin, end); }
  void Discard(const std::shared_ptr<Block>& block);
  void FollowStride(uint64_t offset, size_t length, bool follows);
  std::shared_ptr<Block> Find(uint64_t offset) const;
  void Widen(uint64_t offset, size_t length);
  void Advance(uint64_t offset, size_t length);
  void DropOld(uint64_t before);

  Core& core;
  Reader& reader;
  StatePtr state;
  WaitList done;
  std::map<uint64_t, std::shared_ptr<Block>> blocks;  // keyed by file offset / kBlock
  uint64_t next = 0;                                  // the offset at which a sequential reader would continue
  uint64_t window = 0;                                // bytes to fetch ahead; doubles up to options.read_ahead
  uint32_t run = 0;                                   // small reads in the current series that needed a fetch
  uint64_t run_epoch = 0;
  Stride stride;
  std::deque<std::shared_ptr<Block>> records;  // prefetched for `stride`, in the order in which they are expected
};

}  // namespace shoal::client
