// Keeper: the supervisor process that keeps a mount alive while the worker processes that serve it are replaced
// (docs/internals/mount-handover.md).
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <string>

#include "fuse/base/channel.h"
#include "fuse/base/mount_options.h"
#include "fuse/keeper/worker.h"
#include "fuse/mounting/attach.h"

namespace shoal::fuse {

inline constexpr Duration kUpgradeStep = 30s;  // timeout for checking a new worker, and for stopping the old one
inline constexpr Duration kUpgradeTime = 3 * kUpgradeStep;

// An existing mount that this process is to take over. Owner: RunMount, then Keeper.
struct Inheritance {
  HandoverFds fds;  // empty if there is no mount to take over
  Channel keeper;   // connection to the mount's previous keeper process; empty if that is dead
};
// Looks for a mount to take over. Gets its descriptors from the supervisor process (keeper) that listens at
// options.socket or, if none does, uses the options.inherit descriptors that this process has inherited.
Result<Inheritance> FindInheritance(const MountOptions& options);

// Supervises the worker process that serves a mount, and replaces it after a crash or for an upgrade. It never accesses
// the mounted file system, and has no threads, so that it can fork. Owner: RunMount.
class Keeper {
 public:
  // `on_usable` is called once, when the file system can be used, with what the caller still has to attach to the mount
  // point. `command` is a socket to the waiting mount command, or -1; its end of file means that nobody waits any more.
  Keeper(const MountOptions& options, std::function<void(Attachment)> on_usable, int command)
      : options_(options), on_usable_(std::move(on_usable)), command_(command) {}

  // Runs until the file system is unmounted or another keeper has taken it over. Returns an error if mounting failed,
  // buffered writes could not be flushed, or the mount did not survive a crash.
  Status Run(Inheritance inheritance);

 private:
  struct Peer : Channel {
    bool watches = false;  // the peer has sent kWatch, so send it the mount's result even on success
  };

  // Defined in keeper.cc.
  Status WatchSignals();
  void OnSignals();
  Status MountAnew();
  Status Announce();
  void Wait();
  void Hear(const Message& message);
  bool StandsStill(Duration watched);
  void Accept();
  void Serve(Peer& peer);
  void Finish();

  // Defined in succession.cc.
  Result<std::unique_ptr<Worker>> Start(const Descriptor& program);
  Result<std::unique_ptr<Worker>> StartChecked(const Descriptor& program);
  Result<Message> Await(Worker& worker, std::string_view wanted, Duration timeout);
  Status Install(std::unique_ptr<Worker> worker, Duration timeout);
  Status Retire();
  void Dismiss(std::unique_ptr<Worker> worker);
  void Restart();
  Status CheckServing() const;
  Status Upgrade(Descriptor program);
  Status Inherit(Inheritance inheritance);
  void Yield(Channel& successor);
  Status LockMount(bool lock);

  const MountOptions& options_;
  std::function<void(Attachment)> on_usable_;
  int command_;
  // by_device_ listens at an abstract address named after the mount's device number, and by_path_ at options_.socket.
  Descriptor signals_, by_device_, by_path_;
  std::list<Peer> peers_;
  HandoverFds fds_;  // /dev/fuse and the mount's shared memory; empty once the file system has ended
  Attachment to_attach_;
  Descriptor program_;  // the executable for new workers; if empty, this process is forked
  std::unique_ptr<Worker> worker_;
  std::vector<pid_t> unreaped_;
  std::deque<SteadyTime> crashes_;
  std::string device_;
  int listen_again_ms_ = 1;
  int stop_signal_ = 0;
  bool handed_over_ = false;
  std::optional<Status> result_;
};

}  // namespace shoal::fuse
