// PolicyRunner: converts the chunks that a sweep has found, a few at a time.
#pragma once

#include <memory>

#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/policy/backlog.h"
#include "metaserver/policy/targets.h"
#include "metaserver/recovery/conversion.h"
#include "metaserver/scheduler/scheduler.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Recovery;

// Judges each chunk again when its turn comes, and keeps the backlog's tally in step. The TransferScheduler says when a
// conversion may start. A chunk that can't be converted gets a RetryState, with a pause that doubles, and comes back
// with a later sweep. Namespace thread; owner: ChunkService. Nothing here is durable.
class PolicyRunner : ChunkContext {
 public:
  PolicyRunner(const ChunkContext& context, Recovery& recovery) : ChunkContext(context), recovery_(recovery) {}

  // Replaces what has not begun.
  void Take(PolicyBacklog backlog);
  // Adds what ContinueSweep has found.
  void Continue(const PolicyBacklog& page);
  void UseFleet(Fleet fleet) { fleet_ = std::move(fleet); }
  void Tick();
  // Policies or servers have changed, so everything is worth another try.
  void ForgetRetries();
  // Ends the pauses of those that cost nothing to try.
  void Hurry();

  const PolicyBacklog& backlog() const { return *backlog_; }
  const Fleet& fleet() const { return fleet_; }
  const RetryStates& retries() const { return retries_; }
  bool idle() const { return backlog_->due.empty() && scheduler_.running(TransferKind::kConvert) == 0; }
  PolicyOutlook Outlook() const;

 private:
  struct Job {
    std::shared_ptr<PolicyBacklog> backlog;  // that counts it
    PolicyBacklog::Entry entry;
    pb::ChunkRecord record;
    Conversion conversion;
    Transfer transfer{};
  };
  std::optional<WaitExplanation> WhyHeld() const;
  Task<void> StartAll();
  // Reads the record, and counts its verdict.
  Task<Status> Review(Job* job);
  ConversionTargets ChooseTargets(const pb::ChunkRecord& record, const Verdict& verdict);
  // False: it has to wait for its turn.
  bool Start(Job& job);
  Task<void> Run(Job job);
  void NoteFailure(Job& job, const Error& error);
  void Postpone(Job& job, RetryState retry);
  static void Recount(Job& job, const Verdict& verdict);

  Recovery& recovery_;

  std::shared_ptr<PolicyBacklog> backlog_ = std::make_shared<PolicyBacklog>();
  Fleet fleet_;
  RetryStates retries_;                 // bounded: chunks beyond that are tried once in each sweep
  std::optional<WaitReason> overflow_;  // of the last of those, unless a conversion has succeeded since
  bool starting_ = false;
  SteadyTime ticked_{};
  std::string last_error_;
  double worked_seconds_ = 0, worked_load_ = 0;  // lately
};

}  // namespace shoal::meta
