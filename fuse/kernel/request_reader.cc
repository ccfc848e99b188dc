#include "fuse/kernel/request_reader.h"

#include <linux/fuse.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>

namespace shoal::fuse {

std::vector<Buffer> RequestReader::ReadBatch(int fd) {
  if (pollfd waiting{fd, POLLIN, 0}; poll(&waiting, 1, 0) != 1) return {};
  std::vector<std::future<Buffer>> reads;
  std::vector<Record> landings(pool_.size());
  for (size_t i = 0; i < pool_.size(); ++i) {
    landings[i] = unanswered_.NewLanding();
    std::packaged_task<Buffer()> read_one([this, fd, &landing = landings[i]] {
      Buffer request = journal_.NewBuffer();
      const ssize_t n = Unanswered::Read(fd, request.mutable_data(), request.size(), landing);
      return n < static_cast<ssize_t>(sizeof(fuse_in_header)) ? Buffer() : request.Slice(0, static_cast<size_t>(n));
    });
    reads.push_back(read_one.get_future());
    EventLoop& loop = pool_.At(i);
    if (loop.InThisThread()) read_one();
    else loop.Post(std::move(read_one));
  }
  std::vector<Buffer> batch;
  for (std::future<Buffer>& one : reads) {
    if (Buffer request = one.get(); !request.empty()) batch.push_back(std::move(request));
  }
  for (Record& landing : landings) unanswered_.Keep(std::move(landing));
  // The kernel numbers them as it queues them (fuse_get_unique in Linux's fs/fuse/dev.c). The top bit marks those
  // that it sends again.
  std::ranges::sort(batch, {},
                    [](const Buffer& one) { return reinterpret_cast<const fuse_in_header*>(one.data())->unique << 1; });
  return batch;
}

}  // namespace shoal::fuse
