#include "fuse/kernel/request_reader.h"

#include <linux/fuse.h>
#include <poll.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

namespace shoal::fuse {

ssize_t ReadRequest(int fuse, client::Journal& journal, std::span<uint8_t> buffer, const Record& landing) {
  // Filled with ones to fault the pages in, which zeros might not do.
  thread_local std::vector<uint8_t> spare(kRequestBuffer, 1);
  const std::span<char> start = landing ? landing.bytes() : std::span<char>();
  size_t* touched = journal.TouchedBytes(buffer.data());
  const size_t size = std::min(buffer.size(), spare.size());
  const size_t direct = std::clamp(touched ? *touched : 0, start.size(), size);
  std::array<iovec, 3> parts{{{start.data(), start.size()},
                              {buffer.data() + start.size(), direct - start.size()},
                              {spare.data(), size - direct}}};
  const auto empty = std::ranges::remove(parts, size_t{0}, &iovec::iov_len);
  const ssize_t n = readv(fuse, parts.data(), static_cast<int>(parts.size() - empty.size()));
  if (n <= 0) return n;
  const auto got = static_cast<size_t>(n);
  if (landing) std::memcpy(buffer.data(), start.data(), std::min(got, start.size()));
  if (got > direct) std::memcpy(buffer.data() + direct, spare.data(), got - direct);
  if (touched) *touched = std::max(*touched, got);
  return n;
}

std::vector<Buffer> RequestReader::ReadBatch(int fd) {
  if (pollfd waiting{fd, POLLIN, 0}; poll(&waiting, 1, 0) != 1) return {};
  std::vector<std::future<Buffer>> reads;
  std::vector<Record> landings(pool_.size());
  for (size_t i = 0; i < pool_.size(); ++i) {
    landings[i] = unanswered_.NewLanding();
    std::packaged_task<Buffer()> read_one([this, fd, &landing = landings[i]] {
      Buffer request = journal_.NewBuffer();
      const ssize_t n = ReadRequest(fd, journal_, {request.mutable_data(), request.size()}, landing);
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
  // Restore the kernel's order: it numbers requests as it queues them (fuse_get_unique in Linux's fs/fuse/dev.c). The
  // shift drops the top bit, which marks a resent request.
  std::ranges::sort(batch, {},
                    [](const Buffer& one) { return reinterpret_cast<const fuse_in_header*>(one.data())->unique << 1; });
  return batch;
}

}  // namespace shoal::fuse
