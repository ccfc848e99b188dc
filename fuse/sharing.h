// One process for all mounts that a machine has of a cluster: how a new mount finds the process that is there.
#pragma once

#include <functional>
#include <string>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "fuse/descriptor.h"
#include "fuse/mount_options.h"

namespace shoal::fuse {

// Whether a process that serves other mounts may serve this one, too: it is root's, and asks for no process of its own.
bool MayShare(const MountOptions& options);
// The same for mounts that can have one process: of one cluster (its UUID), in one mount namespace, by one version of
// this program, and with the same options, but for those that each mount has for itself (attach.h).
std::string SharingName(const std::string& cluster, const MountOptions& options);

// A name that one process of the machine has at a time: an abstract Unix socket, which the kernel takes back when that
// process ends, in whatever way. Who has it gives his descriptor of /dev/fuse to processes of the same user that ask
// for it. Owner: MountProcess; on its loop, which it must not outlive.
class Sharing {
 public:
  Sharing(EventLoop& loop, std::string name, Duration patience = 10s);
  ~Sharing();
  Sharing(const Sharing&) = delete;
  Sharing& operator=(const Sharing&) = delete;

  // What the process that has the name gives. An empty one: this process has it from now on, and who asks for it waits
  // for Offer. kTimeout: that process does not answer.
  Task<Result<Descriptor>> Find();
  // `fuse` is for everybody who asks; `given` is called each time. Without Find, that begins when the name is free.
  void Offer(int fuse, std::function<void()> given);
  // Nobody finds this process any more.
  void End();

 private:
  bool Take();
  Task<Descriptor> Ask(SteadyTime end);
  void Answer();

  EventLoop& loop_;
  const std::string name_;
  const Duration patience_;
  int listener_ = -1;
  int fuse_ = -1;
  std::function<void()> given_;
  std::unique_ptr<EventLoop::Timer> again_;
};

}  // namespace shoal::fuse
