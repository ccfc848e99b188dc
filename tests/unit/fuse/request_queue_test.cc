// Tests how a mount waits until it has read all requests that the kernel has queued. A packet socket stands in for
// /dev/fuse. There is no real FUSE connection, so the kernel's max_background is assumed to be the minimum, 128.
#include "fuse/kernel/request_queue.h"

#include <gtest/gtest.h>
#include <linux/fuse.h>
#include <sys/socket.h>

#include <array>
#include <future>

#include "common/os/descriptor.h"

namespace shoal::fuse {
namespace {

class RequestQueueTest : public testing::Test {
 protected:
  RequestQueueTest() {
    std::array<int, 2> ends = {-1, -1};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()), 0);
    fuse_ = Descriptor(ends[0]);
    kernel_ = Descriptor(ends[1]);
    notifier_.Start(fuse_.get());
    loop_.Start();
  }
  ~RequestQueueTest() override { loop_.Stop(); }

  std::future<bool> BeginDrain() {
    return std::async(std::launch::async, [this] { return RunOn(loop_, queue_.Drain(7, "none", 1h)); });
  }
  // Waits until the mount sends its next marker, a notification that comes back through the kernel's request queue.
  // Then simulates `writes` write requests that are read and answered before the marker returns.
  void PassMarker(int writes) {
    struct {
      fuse_out_header header;
      fuse_notify_retrieve_out body;
    } marker{};
    ASSERT_EQ(recv(kernel_.get(), &marker, sizeof marker, 0), static_cast<ssize_t>(sizeof marker));
    loop_.Sync([&] {
      EXPECT_TRUE(queue_.IsDraining());
      for (int i = 0; i < writes; ++i) {
        queue_.Began(FUSE_WRITE);
        queue_.Ended(FUSE_WRITE);
      }
      queue_.MarkerCame(marker.body.notify_unique);
    });
  }

  Descriptor fuse_, kernel_;
  EventLoop loop_{"test"};
  Notifier notifier_{loop_};
  RequestQueue queue_{loop_, notifier_};
};

TEST_F(RequestQueueTest, AsksAgainWhileTheKernelMayHaveKeptRequestsBack) {
  std::future<bool> drained = BeginDrain();
  PassMarker(128);
  PassMarker(128);
  PassMarker(127);
  EXPECT_TRUE(drained.get());
}

}  // namespace
}  // namespace shoal::fuse
