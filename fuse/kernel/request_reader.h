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

// libfuse reads up to 256 pages and a page of headers.
inline constexpr size_t kRequestBuffer = kMaxIo + 4096;

// As read(2) of one request into `buffer`, which is from Journal::NewBuffer; its start also goes to `landing`, if there
// is one. Any thread.
//
// The kernel handles no page fault for a process that is being killed (__get_user_pages in Linux's mm/gup.c). It then
// fails the request with EIO (fuse_dev_do_read in fs/fuse/dev.c), and no successor could repeat it. So the kernel gets
// only memory that was written before, and what goes beyond that in `buffer` is copied there afterwards.
ssize_t ReadRequest(int fuse, client::Journal& journal, std::span<uint8_t> buffer, const Record& landing);

// Reading a write copies its bytes, which limits a mount while large writes queue up. The threads do nothing else, so
// a batch takes about as long as one request. Owner: FuseSession; on the mount's loop. No errors: the next read of the
// descriptor meets them again.
class RequestReader {
 public:
  RequestReader(EventLoop& loop, client::Journal& journal, Unanswered& unanswered, size_t threads)
      : journal_(journal), unanswered_(unanswered), pool_(loop, "fuse-in", threads) {}

  // Whether a request of that size makes a batch worth trying.
  bool Suits(size_t bytes) const { return pool_.size() > 1 && pool_.Suits(bytes); }
  // Up to one request for each thread, in the kernel's order. `fd` does not block.
  std::vector<Buffer> ReadBatch(int fd);

 private:
  client::Journal& journal_;
  Unanswered& unanswered_;
  LoopPool pool_;
};

}  // namespace shoal::fuse
