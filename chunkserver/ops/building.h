// Building: fills the new file of one BUILD, several pieces at a time.
#pragma once

#include "chunkserver/ops/build_content.h"

namespace shoal {

// What all BUILDs of a loop share. Owner: the Service.
struct BuildPool {
  explicit BuildPool(EventLoop& loop);
  WorkQueue arithmetic;
  // Pieces under way, which bounds the memory. Background work is counted apart, so that no writer waits for it.
  size_t pieces = 0, background_pieces = 0;
  WaitList freed;
};

// Lives in the coroutine that awaits Run, as do its arguments. Each block is verified once more on the thread that
// writes it. Errors: those of `wanted`, of the content and of the disk; kChecksumMismatch for another digest than the
// request's.
class Building {
 public:
  // `wanted` is asked between pieces. `content` is open.
  Building(EventLoop& loop, BuildPool& pool, const pb::BuildRequest& request, BuildContent& content,
           FunctionRef<Status()> wanted)
      : loop_(loop), pool_(pool), request_(request), content_(content), wanted_(wanted) {}

  // The new file is complete, but not published (new_copy.h). After an error nothing is left.
  Task<Result<std::shared_ptr<Replica>>> Run(ReplicaStore& store);

 private:
  DiskQueue::Priority priority() const {
    return request_.background() ? DiskQueue::Priority::kBackground : DiskQueue::Priority::kClient;
  }
  UseReserve reserve() const { return request_.use_reserve() ? UseReserve::kMost : UseReserve::kNone; }
  bool GoesOn();
  Task<void> Pace(uint64_t bytes);
  Task<void> RunLane();
  std::vector<WriteOperation> WritesOf(uint32_t first, const Buffer& data) const;
  Task<Status> StorePiece(uint32_t first, uint32_t count);
  Task<Status> Finish();

  EventLoop& loop_;
  BuildPool& pool_;
  const pb::BuildRequest& request_;
  BuildContent& content_;
  FunctionRef<Status()> wanted_;
  std::shared_ptr<Replica> copy_;
  uint32_t next_ = 0;       // the first block that no lane has taken
  SteadyTime due_ = Now();  // of all that they have taken, by the rate
  Status status_;
};

// Of the blocks that are no holes.
uint64_t BytesOfEntries(std::span<const uint64_t> entries);
// BuildResponse.digest. 0 with lost parity, whose checksums nobody knows: a later BUILD might find them.
uint64_t KnownDigestOf(std::span<const uint64_t> table);

}  // namespace shoal
