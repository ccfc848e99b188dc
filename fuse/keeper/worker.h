// Worker: the process that serves a mount, as its keeper sees it.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "fuse/base/channel.h"
#include "fuse/base/mount_options.h"

namespace shoal::fuse {

// A child process, which is killed with this object or with the keeper. Owner: Keeper, in a process without threads.
class Worker {
 public:
  using Body = std::function<Status(Channel& keeper)>;
  // A copy of this process, which needs no file that an upgrade may have removed.
  static Result<std::unique_ptr<Worker>> Fork(const Body& body);
  // Another program, which begins in RunWorker (mount.h).
  static Result<std::unique_ptr<Worker>> Execute(const Descriptor& program, const MountOptions& options);

  Worker(pid_t pid, Channel channel) : pid_(pid), channel_(std::move(channel)) {}
  ~Worker() { End(); }
  Worker(const Worker&) = delete;
  Worker& operator=(const Worker&) = delete;

  pid_t pid() const { return pid_; }
  Channel& channel() { return channel_; }
  // No event tells this in every case: a thread that has the kernel drop pages outlives any signal until the next
  // worker has answered the requests that it waits for, and keeps the process and its descriptors.
  bool IsDead() const;
  // Returns when it can't touch the hand-over descriptors any more. Gives the status of wait(2), if there is one yet.
  std::optional<int> End();

 private:
  pid_t pid_;
  Channel channel_;
  bool ended_ = false;
  std::optional<int> status_;
};

// "was killed by signal 9", of what End gives.
std::string DescribeEnd(std::optional<int> status);

}  // namespace shoal::fuse
