// Worker: the supervisor's handle on the child process that serves a mount.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "fuse/base/channel.h"
#include "fuse/base/mount_options.h"

namespace shoal::fuse {

// A child process that serves a mount. It is killed when this object is destroyed or the parent dies. Owner: Keeper, in
// a process without threads.
class Worker {
 public:
  using Body = std::function<Status(Channel& keeper)>;
  // Forks a worker that runs `body`. It needs no executable file, which an upgrade may have removed.
  static Result<std::unique_ptr<Worker>> Fork(const Body& body);
  // Starts a worker that executes `program`, and begins there in RunWorker (mount.h).
  static Result<std::unique_ptr<Worker>> Execute(const Descriptor& program, const MountOptions& options);

  Worker(pid_t pid, Channel channel) : pid_(pid), channel_(std::move(channel)) {}
  ~Worker() { End(); }
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  pid_t pid() const { return pid_; }
  Channel& channel() { return channel_; }
  // How long the keeper has been watching the worker without hearing word::kAlive.
  Duration& silence() { return silence_; }
  // Polls whether the worker has died. No event reports that reliably: a thread that is invalidating the kernel's pages
  // survives any signal until the next worker answers the requests that it waits for, and keeps the process and its
  // descriptors alive.
  bool IsDead() const;
  // Kills the worker, and returns once it can no longer touch /dev/fuse or the shared memory. Returns its wait(2)
  // status, or nullopt if it can't be reaped yet.
  std::optional<int> End();

 private:
  pid_t pid_;
  Channel channel_;
  Duration silence_{};
  bool ended_ = false;
  std::optional<int> status_;
};

// Describes a result of Worker::End, such as "was killed by signal 9".
std::string DescribeEnd(std::optional<int> status);

}  // namespace shoal::fuse
