// Notifier: sends notifications to the kernel through /dev/fuse.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "common/base/event_loop.h"

namespace shoal::fuse {

// The outcome of a notification that a thread sends. Read on the loop.
struct Notification {
  bool done = false;
  bool known = true;  // once it is done. False: the kernel did not know the inode, or one of the names
};
using NotificationPtr = std::shared_ptr<const Notification>;
using Notifications = std::vector<NotificationPtr>;
bool AreDone(const Notifications& sent);

// Sets `late` after the time, and wakes those who wait.
std::unique_ptr<EventLoop::Timer> WakeAfter(EventLoop& loop, Duration time, WaitList& waiting, bool* late);

// Runs `work` on a new thread that has none of the process's descriptors, and waits for it. A thread of a killed
// process may wait for the mount's answer, so it must not keep /dev/fuse open.
void RunWithoutDescriptors(const std::function<void()>& work);

// Most notifications wait for locks that the kernel holds until the loop has answered a request. So each gets a thread
// that has nothing else to do, up to kMaxThreads; they begin in order, and end in any. Owner: KernelCaches; on the
// loop, which outlives it. It is destroyed after the connection was cut, when no thread waits any more. No errors.
class Notifier {
 public:
  static constexpr size_t kMaxThreads = 256;

  explicit Notifier(EventLoop& loop) : loop_(loop), changed_(loop) {}
  ~Notifier();
  void Start(int fuse) { fd_ = fuse; }
  bool started() const { return fd_ >= 0; }
  // A thread has yet to come back.
  bool busy() const { return unfinished_ > 0; }

  // This waits for nothing, and is sent by the calling thread. False: the kernel does not know the inode.
  bool DropAttributes(uint64_t node) const;
  // Also sent by the calling thread. The kernel queues a FUSE_NOTIFY_REPLY with this number. False: it has refused.
  bool SendMarker(uint64_t node, uint64_t number) const;

  // With the attributes. Length 0: to the end.
  NotificationPtr DropPages(uint64_t node, int64_t offset, int64_t length);
  NotificationPtr DropName(uint64_t directory, std::string name);
  // Each of the names in each of the directories.
  NotificationPtr ExpireNames(std::vector<uint64_t> directories, std::vector<std::string> names);
  // The file has at least this size, which is not 0.
  NotificationPtr Extend(uint64_t node, uint64_t size);
  // Anything else that may wait for answers of the loop.
  NotificationPtr Run(std::function<void()> work);

  // It is not done, and its thread waits in the kernel, as for a locked page.
  static bool Sleeps(const NotificationPtr& sent);
  Task<void> Await(NotificationPtr sent);
  Task<void> Await(const Notifications& sent, Duration limit);
  // Woken whenever a notification is done. Who waits for something else as well may wake it, too.
  WaitList& changed() { return changed_; }

 private:
  struct Job : Notification {
    std::function<bool()> send;        // gives `known`
    std::atomic<uint32_t> thread = 0;  // while it is being sent
  };
  NotificationPtr Enqueue(std::function<bool()> send);
  void Work();

  EventLoop& loop_;
  int fd_ = -1;
  size_t unfinished_ = 0;
  WaitList changed_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // for what the threads have posted

  std::mutex mutex_;  // guards what follows
  std::condition_variable work_;
  std::deque<std::shared_ptr<Job>> queue_;
  std::vector<std::thread> threads_;
  size_t idle_ = 0;
  bool stop_ = false;
};

}  // namespace shoal::fuse
