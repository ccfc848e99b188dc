// Tests the notifications that a mount sends to the kernel. A packet socket stands in for /dev/fuse.
#include "fuse/kernel/notifier.h"

#include <gtest/gtest.h>
#include <linux/fuse.h>
#include <sched.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <latch>

#include "common/os/descriptor.h"
#include "common/os/system_calls.h"
#include "fuse/proc/files.h"
#include "tests/support/eventually.h"

namespace shoal::fuse {
namespace {

class NotifierTest : public testing::Test {
 protected:
  NotifierTest() {
    int ends[2] = {-1, -1};
    EXPECT_EQ(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends), 0);
    fuse_ = Descriptor(ends[0]);
    kernel_ = Descriptor(ends[1]);
    notifier_->Start(fuse_.get());
    loop_.Start();
  }
  ~NotifierTest() override { loop_.Stop(); }

  template <typename F>
  auto OnLoop(F function) {
    decltype(function()) result{};
    loop_.Sync([&] { result = function(); });
    return result;
  }
  template <typename F>
  void SendAndAwait(F send) {
    RunOn(loop_, notifier_->Await(OnLoop(send)));
  }
  // Reads the next notification, checks that its type is `code`, and returns its body. Does not wait, so the
  // notification must have been sent already.
  std::string Next(int code) {
    char packet[256] = {};
    const ssize_t size = recv(kernel_.get(), packet, sizeof packet, MSG_DONTWAIT);
    fuse_out_header header;
    std::memcpy(&header, packet, sizeof header);
    EXPECT_EQ(header.len, size);
    EXPECT_EQ(header.unique, 0u);
    EXPECT_EQ(header.error, code);
    return size < 0 ? "" : std::string(packet + sizeof header, packet + size);
  }
  template <typename Body>
  static std::string Bytes(const Body& body) {
    return {reinterpret_cast<const char*>(&body), sizeof body};
  }
  static std::string Entry(uint64_t directory, const std::string& name, uint32_t flags) {
    return Bytes(fuse_notify_inval_entry_out{directory, static_cast<uint32_t>(name.size()), flags}) + name + '\0';
  }

  Descriptor fuse_, kernel_;
  EventLoop loop_{"test"};
  std::unique_ptr<Notifier> notifier_ = std::make_unique<Notifier>(loop_);
};

TEST_F(NotifierTest, SendsAtOnceWhatWaitsForNothing) {
  loop_.Sync([&] {
    EXPECT_TRUE(notifier_->DropAttributes(7));
    EXPECT_TRUE(notifier_->SendMarker(7, 99));
    EXPECT_FALSE(notifier_->busy());
  });
  EXPECT_EQ(Next(FUSE_NOTIFY_INVAL_INODE), Bytes(fuse_notify_inval_inode_out{7, -1, 0}));
  EXPECT_EQ(Next(FUSE_NOTIFY_RETRIEVE), Bytes(fuse_notify_retrieve_out{99, 7, 0, 0, 0}));
}

TEST_F(NotifierTest, DropsPagesAndNames) {
  SendAndAwait([&] { return notifier_->DropPages(7, 4096, 8192); });
  EXPECT_EQ(Next(FUSE_NOTIFY_INVAL_INODE), Bytes(fuse_notify_inval_inode_out{7, 4096, 8192}));
  SendAndAwait([&] { return notifier_->DropName(7, "old"); });
  EXPECT_EQ(Next(FUSE_NOTIFY_INVAL_ENTRY), Entry(7, "old", 0));
}

TEST_F(NotifierTest, ExpiresEachNameInEachDirectory) {
  constexpr uint32_t kExpireFlag = 1;
  SendAndAwait([&] { return notifier_->ExpireNames({7, 8}, {"a", "bc"}); });
  for (uint64_t directory : {7, 8}) {
    for (const char* name : {"a", "bc"}) EXPECT_EQ(Next(FUSE_NOTIFY_INVAL_ENTRY), Entry(directory, name, kExpireFlag));
  }
}

TEST_F(NotifierTest, OneThatWaitsHoldsUpNeitherTheLoopNorOthers) {
  std::latch unlocked(1);
  const Notifications stuck = {OnLoop([&] { return notifier_->Run([&] { unlocked.wait(); }); })};
  SendAndAwait([&] { return notifier_->DropPages(7, 0, 0); });
  RunOn(loop_, notifier_->Await(stuck, 1ms));
  EXPECT_TRUE(OnLoop([&] { return !AreDone(stuck) && notifier_->busy(); }));
  unlocked.count_down();
  RunOn(loop_, notifier_->Await(stuck, 1h));
  EXPECT_TRUE(OnLoop([&] { return AreDone(stuck) && !notifier_->busy(); }));
}

// Callers take Sleeps as proof that the kernel has begun the work, so a thread that waits elsewhere must not count.
TEST_F(NotifierTest, AThreadThatWaitsForAMutexIsNotBlockedInTheKernel) {
  std::latch unlocked(1);
  std::atomic<uint32_t> thread = 0;
  const NotificationPtr sent = OnLoop([&] {
    return notifier_->Run([&] {
      thread = static_cast<uint32_t>(ThreadId());
      unlocked.wait();
    });
  });
  EXPECT_TRUE(test::Eventually([&] { return thread != 0 && !RunTime(thread); }));
  EXPECT_FALSE(Notifier::Sleeps(sent));
  unlocked.count_down();
  RunOn(loop_, notifier_->Await(sent));
}

// With CLONE_VFORK, the parent sleeps uninterruptibly until its child ends, as a thread does on a locked page.
TEST_F(NotifierTest, AThreadInAnUninterruptibleSleepIsBlockedInTheKernel) {
  const NotificationPtr sent = OnLoop([&] {
    return notifier_->Run([&] {
      const long child = syscall(SYS_clone, CLONE_VFORK | SIGCHLD, 0, 0, 0, 0);
      if (child == 0) {
        char byte = 0;
        syscall(SYS_read, fuse_.get(), &byte, 1);
        syscall(SYS_exit_group, 0);
      }
      EXPECT_EQ(waitpid(static_cast<pid_t>(child), nullptr, 0), child);
    });
  });
  EXPECT_TRUE(test::Eventually([&] { return Notifier::Sleeps(sent); }));
  EXPECT_EQ(write(kernel_.get(), "x", 1), 1);
  RunOn(loop_, notifier_->Await(sent));
  EXPECT_FALSE(Notifier::Sleeps(sent));
}

TEST_F(NotifierTest, QueuesWhatExceedsItsThreads) {
  std::latch begun(Notifier::kMaxThreads), unlocked(1);
  Notifications stuck, queued;
  loop_.Sync([&] {
    while (stuck.size() < Notifier::kMaxThreads) {
      stuck.push_back(notifier_->Run([&] {
        begun.count_down();
        unlocked.wait();
      }));
    }
    queued.push_back(notifier_->DropPages(7, 0, 0));
  });
  begun.wait();
  RunOn(loop_, notifier_->Await(queued, 10ms));
  EXPECT_FALSE(OnLoop([&] { return AreDone(queued); }));
  unlocked.count_down();
  RunOn(loop_, notifier_->Await(stuck, 1h));
  RunOn(loop_, notifier_->Await(queued.front()));
  EXPECT_EQ(Next(FUSE_NOTIFY_INVAL_INODE), Bytes(fuse_notify_inval_inode_out{7, 0, 0}));
}

TEST_F(NotifierTest, MayBeDestroyedBeforeTheLoopHearsOfAnOutcome) {
  std::latch begun(1);
  NotificationPtr sent;
  loop_.Sync([&] {
    sent = notifier_->Run([&] { begun.count_down(); });
    begun.wait();
    notifier_.reset();
  });
  EXPECT_TRUE(OnLoop([&] { return sent->done; }));
}

}  // namespace
}  // namespace shoal::fuse
