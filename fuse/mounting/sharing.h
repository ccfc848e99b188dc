// Lets one process serve all of a machine's mounts of a cluster: how a new mount finds the existing process.
#pragma once

#include <functional>
#include <string>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "fuse/base/mount_options.h"
#include "fuse/base/unix_socket.h"

namespace shoal::fuse {

// Returns why this mount can't share a process with other mounts, or "" if it can.
std::string WhyNotShared(const MountOptions& options);
// Returns a socket name that is equal for mounts that can share a process: those with the same cluster UUID, mount
// namespace, program version and options, except the options that are per mount (attach.h). They must also have the
// same client key, whose ClusterKey::identity is `identity`, or none.
std::string SharingName(const std::string& cluster, const std::string& identity, const MountOptions& options);

// What a process that shares its FUSE file system tells a new mount about it.
struct SharedFacts {
  std::string device;
  bool has_top = false;  // the FUSE root has one subdirectory, which is mounted in its place (see attach.h)
};

// Elects one process on the machine to serve the mounts with the same `name`. That process binds the name as an
// abstract Unix socket, which the kernel releases however the process ends. It sends its /dev/fuse descriptor to
// connecting processes that already have full power over it (IsUnconfined). Owner: MountProcess; on its loop, which it
// must not outlive.
class Sharing {
 public:
  Sharing(EventLoop& loop, std::string name, Duration timeout = 10s);
  Sharing(const Sharing&) = delete;
  Sharing& operator=(const Sharing&) = delete;

  // Returns the /dev/fuse descriptor of the process that has bound the name. If none has, binds the name and returns an
  // empty Descriptor; processes that ask then wait until Offer is called. Fails with kTimeout if the other process does
  // not answer.
  Task<Result<Descriptor>> Find();
  // Returns what the serving process told Find about its file system.
  const SharedFacts& facts() const { return facts_; }
  // Starts sending `fuse` to the processes that ask for it, and calls `given` each time. If this process has not bound
  // the socket name yet, it retries in the background until it can.
  void Offer(int fuse, SharedFacts facts, std::function<void()> given);
  // Releases the socket name, so that new mounts no longer find this process.
  void End();

 private:
  bool Take();
  Task<Descriptor> Ask(SteadyTime end);
  void Answer();

  EventLoop& loop_;
  const std::string name_;
  const Duration timeout_;
  Descriptor listener_;
  int fuse_ = -1;
  SharedFacts facts_;
  std::function<void()> given_;
  std::unique_ptr<EventLoop::Timer> again_;
};

}  // namespace shoal::fuse
