// Handover: how the worker process that serves a mount passes it to the next one, or takes it over
// (docs/internals/mount-handover.md).
#pragma once

#include <algorithm>
#include <functional>
#include <iterator>
#include <memory>

#include "fuse/base/channel.h"
#include "fuse/ops/session.h"

namespace shoal::fuse {

// Holds what passes from one worker process of a mount to the next: the descriptors, and the ledger (shared memory with
// what the kernel was told). The first worker calls CreateMemory, Open and Publish. A successor calls Receive, Learn,
// Open, SucceedEngine, TakeFuse and Resume; after an error it must exit without destructors, which would empty the
// ledger. Owner: MountProcess. Used on its loop; must outlive the loop and the engine.
class Handover {
 public:
  // `engine_options` is kept by reference: Learn stores the mount's cluster and key in it.
  Handover(const MountOptions& options, Channel& keeper, client::ClientOptions& engine_options)
      : options_(options), keeper_(keeper), engine_options_(engine_options) {}

  Status CreateMemory();
  // Opens the mount's shared memory: the ledger (what the kernel was told) and the journal (such as buffered writes).
  // Returns the options for an engine that keeps its state in that journal.
  Result<client::ClientOptions> Open();
  Ledger& ledger() { return *ledger_; }
  // Has Publish also pass on `fds`, which keep the device that the file system is mounted on (SyncDevice::Make).
  void KeepDevice(HandoverFds fds) { std::ranges::move(fds, std::back_inserter(fds_)); }
  // Sends /dev/fuse and the shared memory to the supervisor process (keeper). From then on, the mount survives the
  // death of this process.
  void Publish(MountFs& fs, const FuseSession& session, bool shared);
  // Saves the engine's key in the shared memory for the next worker, if the key was renewed.
  void SaveKey(const client::Engine& engine);

  // Tells the supervisor process (keeper) whether this program could take the mount over. It only reads the mount's
  // shared memory, as another process still serves the mount.
  Task<void> AnswerCheck(EventLoop& loop, HandoverFds fds);
  // Takes ownership of the mount's descriptors. Requires that no other worker runs any more.
  void Receive(HandoverFds fds) { fds_ = std::move(fds); }
  bool received() const { return !fds_.empty(); }
  Status Learn() { return Learn(fds_); }
  const MountFacts& facts() const { return facts_; }
  // Makes the engine take over the previous worker's session with the cluster.
  Task<Status> SucceedEngine(MountFs& fs);
  Descriptor TakeFuse() { return std::move(fds_[kFuseIndex]); }
  // Restores the kernel's open files, and resumes the requests that the previous worker left unanswered.
  Status Resume(MountFs& fs, FuseSession& session);

  // Finishes the running requests, except those that wait for a file lock, tells the supervisor process (keeper), and
  // exits, so that another process can take the mount over. Returns only if that fails or `is_ending` returns true;
  // this process then goes on serving.
  Task<void> Retire(MountFs& fs, FuseSession& session, const std::function<bool()>& is_ending);

 private:
  Status Learn(const HandoverFds& fds);
  Task<Status> Check(EventLoop& loop, const HandoverFds& fds);
  Task<Status> Freeze(MountFs& fs, FuseSession& session, const std::function<bool()>& is_ending);

  const MountOptions& options_;
  Channel& keeper_;
  client::ClientOptions& engine_options_;
  HandoverFds fds_;
  MountFacts facts_;
  std::unique_ptr<Ledger> ledger_;
  client::Inheritance inheritance_;  // a member, so that a failed takeover destroys none of the inherited handles
};

}  // namespace shoal::fuse
