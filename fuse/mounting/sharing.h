// One process for all mounts that a machine has of a cluster: how a new mount finds the process that is there.
#pragma once

#include <functional>
#include <string>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "common/base/task.h"
#include "fuse/base/mount_options.h"
#include "fuse/base/unix_socket.h"

namespace shoal::fuse {

// Why a process that serves other mounts may not serve this one, too; empty: it may.
std::string WhyNotShared(const MountOptions& options, bool has_client_key);
// For the terminal, if another process serves a mount of the cluster here; else empty. `why`: as from WhyNotShared.
std::string WarningOfUnshared(const std::string& cluster, const std::string& device, const std::string& mountpoint,
                              const std::string& why);
// The same for mounts that can have one process: of one cluster (its UUID), in one mount namespace, by one version of
// this program, and with the same options, but for those that each mount has for itself (attach.h).
std::string SharingName(const std::string& cluster, const MountOptions& options);

// A plain value.
struct SharedFacts {
  std::string device;
  bool has_top = false;  // attach.h
};

// A name that one process of the machine has at a time: an abstract Unix socket, which the kernel takes back when that
// process ends, in whatever way. Who has it gives his descriptor of /dev/fuse to processes of the same user that ask
// for it. Owner: MountProcess; on its loop, which it must not outlive.
class Sharing {
 public:
  Sharing(EventLoop& loop, std::string name, Duration timeout = 10s);
  Sharing(const Sharing&) = delete;
  Sharing& operator=(const Sharing&) = delete;

  // What the process that has the name gives. An empty one: this process has it from now on, and who asks for it waits
  // for Offer. kTimeout: that process does not answer.
  Task<Result<Descriptor>> Find();
  // What it has said of its file system.
  const SharedFacts& facts() const { return facts_; }
  // `fuse` is for everybody who asks; `given` is called each time. Without Find, that begins when the name is free.
  void Offer(int fuse, SharedFacts facts, std::function<void()> given);
  // Nobody finds this process any more.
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
