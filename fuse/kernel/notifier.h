// Notifier: sends notifications to the kernel through /dev/fuse.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/work_queue.h"

namespace shoal::fuse {

// The outcome of a notification that a background thread sends to the kernel. Read it only on the event loop.
struct Notification {
  bool done = false;
  bool known = true;  // valid once `done`; false if the kernel did not know the inode, or one of the names
};
using NotificationPtr = std::shared_ptr<const Notification>;
using Notifications = std::vector<NotificationPtr>;
bool AreDone(const Notifications& sent);

// Returns a timer that, after `time`, sets `*late` to true and wakes everything in `waiting`.
std::unique_ptr<EventLoop::Timer> WakeAfter(EventLoop& loop, Duration time, WaitList& waiting, bool* late);

// Runs `work` on a new thread that has closed its copies of all descriptors above stderr, and waits for it. If the
// process is killed, that thread may stay blocked on a request to this mount, so it must not keep /dev/fuse open.
void RunWithoutDescriptors(const std::function<void()>& work);

// Sends FUSE notifications from a thread pool. Most notifications block on locks that the kernel holds until the event
// loop has answered a request, so each gets a thread to itself, up to kMaxThreads. They start in order, and may finish
// in any order.
//
// Owner: KernelCaches; called on the event loop, which must outlive it. Destroy it only after the FUSE connection is
// cut, when no thread is blocked any more. Reports no errors.
class Notifier {
 public:
  static constexpr size_t kMaxThreads = 256;

  explicit Notifier(EventLoop& loop) : loop_(loop), changed_(loop) {}
  ~Notifier();
  void Start(int fuse) { fd_ = fuse; }
  bool started() const { return fd_ >= 0; }
  // Returns whether any notification is still queued or being sent.
  bool busy() const { return unfinished_ > 0; }

  // Invalidates the inode's cached attributes. This never blocks, so the calling thread sends it. Returns false if the
  // kernel does not know the inode.
  bool DropAttributes(uint64_t node) const;
  // Puts a marker at the end of the kernel's request queue: a FUSE_NOTIFY_REPLY with `number`, which the mount reads
  // after all earlier requests. Runs on the calling thread. Returns false if the kernel refuses.
  bool SendMarker(uint64_t node, uint64_t number) const;

  // Invalidates the inode's cached attributes, and its cached pages in the range. Length 0 means to the end of the
  // file.
  NotificationPtr DropPages(uint64_t node, int64_t offset, int64_t length);
  NotificationPtr DropName(uint64_t directory, std::string name);
  // Makes the kernel revalidate each of `names` in each of `directories` before its next use (FUSE_EXPIRE_ONLY).
  NotificationPtr ExpireNames(std::vector<uint64_t> directories, std::vector<std::string> names);
  // Waits for the kernel's lock of each of `nodes`, which may be files too, and changes nothing. So it is done only
  // once the system calls that hold those locks have ended. See KernelCaches::HasBarriers.
  NotificationPtr Barrier(std::vector<uint64_t> nodes);
  // Raises the kernel's size of the file to at least `size`, which must not be 0.
  NotificationPtr Extend(uint64_t node, uint64_t size);
  // Runs `work` on a pool thread. Use it for any other call that may block until the event loop answers a request.
  NotificationPtr Run(std::function<void()> work);

  // Returns whether the thread that is sending the notification is blocked in the kernel, for example on a locked page.
  // A thread that waits for something else, such as a mutex or a FUSE reply, does not count (IsBlocked).
  static bool Sleeps(const NotificationPtr& sent);
  Task<void> Await(NotificationPtr sent);
  Task<void> Await(const Notifications& sent, Duration limit);
  // Returns the wait list that is woken whenever a notification finishes. A caller that waits on this list for some
  // other event as well may wake the list itself when that event happens.
  WaitList& changed() { return changed_; }

 private:
  struct Job : Notification {
    std::function<bool()> send;        // sends the notification; its result becomes Notification::known
    std::atomic<uint32_t> thread = 0;  // id of the thread that is sending the job; otherwise 0
  };
  NotificationPtr Enqueue(std::function<bool()> send);
  void SendOnThread(std::shared_ptr<Job> job);

  EventLoop& loop_;
  int fd_ = -1;
  size_t unfinished_ = 0;
  WaitList changed_;
  // Lets the threads, and the callbacks that they have posted to the loop, see whether this object is being destroyed.
  std::shared_ptr<std::atomic<bool>> alive_ = std::make_shared<std::atomic<bool>>(true);
  std::optional<WorkQueue> threads_;  // made for the first notification that needs a thread
};

}  // namespace shoal::fuse
