// Building: writes the new file for one BUILD request, several ranges of blocks at a time.
#pragma once

#include "chunkserver/ops/build_content.h"

namespace shoal {

// The coding threads and memory limits that all BUILD requests on one event loop share. Owned by the Service.
struct BuildPool {
  explicit BuildPool(EventLoop& loop);
  WorkQueue arithmetic;
  // The number of block ranges being built, which is limited to bound memory use. Background builds have their own
  // count, so that they don't delay builds for which a writer waits.
  size_t pieces = 0, background_pieces = 0;
  WaitList freed;
};

// Writes a BuildContent to a new file, verifying each block again on the disk thread. This object and its arguments
// must live until Run ends. Run returns errors from `wanted`, the content or the disk, and kChecksumMismatch if the
// result's digest differs from the request's.
class Building {
 public:
  // `content` must be open. `wanted` is called between block ranges, and cancels the build by returning an error.
  Building(EventLoop& loop, BuildPool& pool, const pb::BuildRequest& request, BuildContent& content,
           FunctionRef<Status()> wanted)
      : loop_(loop), pool_(pool), request_(request), content_(content), wanted_(wanted) {}

  // Builds the file and returns it complete but unpublished (see PublishCopy). On error, deletes it.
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
  uint32_t next_ = 0;       // the first block that no RunLane coroutine has claimed
  SteadyTime due_ = Now();  // the build must sleep until this time to stay within its rate limit
  Status status_;
};

// Returns the total size of the blocks that are not holes, given their checksum table entries.
uint64_t BytesOfEntries(std::span<const uint64_t> entries);
// Returns the value for BuildResponse.digest: the digest of the checksum table `table`. Returns 0 if some parity blocks
// could not be computed, since a later BUILD might compute them and so get another digest.
uint64_t KnownDigestOf(std::span<const uint64_t> table);

}  // namespace shoal
