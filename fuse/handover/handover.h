// Handover: how a worker leaves a mount to the next one, and takes one over (docs/internals/mount-handover.md).
#pragma once

#include <functional>
#include <memory>

#include "fuse/base/channel.h"
#include "fuse/ops/session.h"

namespace shoal::fuse {

// A worker's hand-over descriptors, and its ledger. The first worker of a mount calls CreateMemory, Open and Publish.
// A successor calls Receive, Learn, Open, SucceedEngine, TakeFuse and Resume; after an error it must exit without
// destructors, which would empty the ledger. Owner: MountProcess; on the loop, and outlives it and the engine.
class Handover {
 public:
  // Learn puts the mount's cluster and key into `engine_options`.
  Handover(const MountOptions& options, Channel& keeper, client::ClientOptions& engine_options)
      : options_(options), keeper_(keeper), engine_options_(engine_options) {}

  Status CreateMemory();
  // Opens ledger and journal. Gives the options of an engine that keeps its state in the latter.
  Result<client::ClientOptions> Open();
  Ledger& ledger() { return *ledger_; }
  // Gives the keeper the descriptors. From then on, the mount survives this worker.
  void Publish(MountFs& fs, const FuseSession& session, bool shared);
  // Writes the engine's key to the ledger if it was renewed.
  void SaveKey(const client::Engine& engine);

  // Tells the keeper whether this program could take over. Only reads, as another worker still serves.
  Task<void> AnswerCheck(EventLoop& loop, HandoverFds fds);
  // No other worker runs any more.
  void Receive(HandoverFds fds) { fds_ = std::move(fds); }
  bool received() const { return !fds_.empty(); }
  Status Learn() { return Learn(fds_); }
  const MountFacts& facts() const { return facts_; }
  // The engine takes over the predecessor's session with the cluster.
  Task<Status> SucceedEngine(MountFs& fs);
  Descriptor TakeFuse() { return std::move(fds_[kFuseIndex]); }
  // Takes up the kernel's open files and unanswered requests.
  Status Resume(MountFs& fs, FuseSession& session);

  // Finishes all requests, tells the keeper, and exits. Returns only if that fails, or `is_ending`: the mount then
  // serves on.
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
  client::Inheritance inheritance_;  // here, so that a failure destroys none of its handles
};

}  // namespace shoal::fuse
