// Keeper: the process that keeps a mount alive while its workers come and go (docs/internals/mount-handover.md).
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

inline constexpr Duration kUpgradeStep = 30s;  // for checking, and for retiring
inline constexpr Duration kUpgradeTime = 3 * kUpgradeStep;

// A mount that exists already. Owner: RunMount, then Keeper.
struct Inheritance {
  HandoverFds fds;  // empty: there is none
  Channel keeper;   // none: its keeper is dead
};
// By options.socket and options.inherit.
Result<Inheritance> FindInheritance(const MountOptions& options);

// It never touches the mounted file system, and has no threads, so that it can fork. Owner: RunMount.
class Keeper {
 public:
  // `on_usable` is called once, when the file system can be used. Its argument: what is still to be mounted.
  // `command`: see MountProcess::Mount.
  Keeper(const MountOptions& options, std::function<void(Attachment)> on_usable, int command)
      : options_(options), on_usable_(std::move(on_usable)), command_(command) {}

  // Until the file system is unmounted, or another keeper has it. Errors: what stopped it from being mounted, from
  // being written out, or from surviving a crash.
  Status Run(Inheritance inheritance);

 private:
  struct Peer : Channel {
    bool watches = false;  // it has sent kWatch
  };

  // keeper.cc
  Status WatchSignals();
  void OnSignals();
  Status MountAnew();
  Status Announce();
  void Wait();
  void Hear(const Message& message);
  void Accept();
  void Serve(Peer& peer);
  void Finish();

  // succession.cc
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
  Descriptor signals_, by_device_, by_path_;  // the last two listen
  std::list<Peer> peers_;
  HandoverFds fds_;  // empty: the file system has ended
  Attachment to_attach_;
  Descriptor program_;  // of the workers; none: this one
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
