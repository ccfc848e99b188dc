// ReadAhead: what a sequential reader will ask for next.
#pragma once

#include <map>
#include <memory>

#include "client/read/reader.h"

namespace shoal::client {

// MiB blocks of a file that are fetched before they are asked for. Owner: a Handle or FilePrefetcher (shared with the
// fetches under way); lives on the engine's loop. Blocks are thrown away when the file was written here since, or after
// a second. A run of small reads is also widened: each request fetches more than the one before, up to a block.
struct ReadAhead : std::enable_shared_from_this<ReadAhead> {
  ReadAhead(Core& c, Reader& r, StatePtr s) : core(c), reader(r), state(std::move(s)), done(c.loop) {}

  static constexpr size_t kSmallRead = 32 << 10;

  // As Reader::Read.
  Task<Result<Payload>> Read(uint64_t offset, size_t length);
  // The first read will begin at the start: what it will want is fetched.
  void Expect() { Begin(0, kBlock); }
  // Frees what is too old to be used. False: nothing is left.
  bool Expire();

  bool bridges_gaps = true;  // a run of small reads may skip pages, as the kernel's skips those that it has
  bool watched = false;      // by FilePrefetcher

 private:
  struct Block {
    uint64_t begin = 0, end = 0;  // in the file: its MiB, or a part of it
    Result<Payload> result = Payload();
    bool done = false;
    SteadyTime when{};
    uint64_t epoch = 0;
  };
  static constexpr uint64_t kBlock = 1 << 20;
  Task<void> Fetch(std::shared_ptr<ReadAhead> self, std::shared_ptr<Block> block);
  void Begin(uint64_t begin, uint64_t end);
  std::shared_ptr<Block> Find(uint64_t offset) const;
  void Widen(uint64_t offset, size_t length);
  void Advance(uint64_t offset, size_t length);
  void DropOld(uint64_t before);

  Core& core;
  Reader& reader;
  StatePtr state;
  WaitList done;
  std::map<uint64_t, std::shared_ptr<Block>> blocks;  // by block number
  uint64_t next = 0;                                  // where a sequential reader goes on
  uint64_t window = 0;                                // bytes fetched ahead: doubles up to options.read_ahead
  uint32_t run = 0;                                   // requests for small reads that followed each other
  uint64_t run_epoch = 0;
};

}  // namespace shoal::client
