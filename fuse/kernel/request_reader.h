// RequestReader: takes the kernel's requests off /dev/fuse with several threads.
#pragma once

#include <sys/types.h>

#include <span>
#include <vector>

#include "client/journal/journal.h"
#include "common/base/buffer.h"
#include "common/base/limits.h"
#include "common/base/loop_pool.h"
#include "fuse/state/unanswered.h"

namespace shoal::fuse {

// The buffer size for one FUSE request: as in libfuse, 256 pages of data and a page for headers.
inline constexpr size_t kRequestBuffer = kMaxIo + 4096;

// Reads one FUSE request into `buffer`, which must come from Journal::NewBuffer, and returns as read(2) does. If
// `landing` (a record in shared memory) is not empty, it receives the start of the request too. Any thread.
//
// The kernel handles no page fault for a process that is being killed (__get_user_pages in Linux's mm/gup.c). It then
// fails the request with EIO (fuse_dev_do_read in fs/fuse/dev.c), and no successor could repeat it. So the kernel is
// given only memory that is already faulted in; bytes beyond that part of `buffer` go to a spare buffer and are copied.
ssize_t ReadRequest(int fuse, client::Journal& journal, std::span<uint8_t> buffer, const Record& landing);

// Reads several FUSE requests at once, one per thread. Reading a write request copies its bytes, which is the
// bottleneck while large writes queue up. The threads do nothing else, so a batch takes about as long as one request.
// Read errors are ignored here, as the next read of /dev/fuse gets them again. Owner: FuseSession; on the mount's loop.
class RequestReader {
 public:
  RequestReader(EventLoop& loop, client::Journal& journal, Unanswered& unanswered, size_t threads)
      : journal_(journal), unanswered_(unanswered), pool_(loop, "fuse-in", threads) {}

  // Returns whether requests of this size are large enough to be worth reading in parallel.
  bool Suits(size_t bytes) const { return pool_.size() > 1 && pool_.Suits(bytes); }
  // Reads up to one request per thread, and returns them in the kernel's order. `fd` must be non-blocking.
  std::vector<Buffer> ReadBatch(int fd);

 private:
  client::Journal& journal_;
  Unanswered& unanswered_;
  LoopPool pool_;
};

}  // namespace shoal::fuse
