// PolicyRunner: converts chunks between replicas and erasure coding, a few at a time, as their policies demand.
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

// Converts the chunks that a sweep (a scan of the chunk records) has found not to match their storage policy. Checks
// each chunk again just before converting it, and updates the backlog's totals. The TransferScheduler says when a
// conversion may start. A chunk that can't be converted gets a RetryState, with a delay that doubles, and a later sweep
// finds it again. Namespace thread; owner: ChunkService. Nothing here is durable.
class PolicyRunner : ChunkContext {
 public:
  PolicyRunner(const ChunkContext& context, Recovery& recovery) : ChunkContext(context), recovery_(recovery) {}

  // Replaces the queue of chunks to convert with `backlog`. Conversions that have begun continue.
  void Take(PolicyBacklog backlog);
  // Adds to the queue of chunks to convert those found by the next page of the scan of the chunk records.
  void Continue(const PolicyBacklog& page);
  void UseFleet(Fleet fleet) { fleet_ = std::move(fleet); }
  void Tick();
  // Clears the retry delays of all chunks. Called when policies or servers have changed, so that a retry may succeed.
  void ForgetRetries();
  // Ends the retry delays of the chunks that cost nothing to try again.
  void Hurry();

  const PolicyBacklog& backlog() const { return *backlog_; }
  const Fleet& fleet() const { return fleet_; }
  const RetryStates& retries() const { return retries_; }
  bool idle() const { return backlog_->due.empty() && scheduler_.running(TransferKind::kConvert) == 0; }
  PolicyOutlook Outlook() const;

 private:
  struct Job {
    std::shared_ptr<PolicyBacklog> backlog;  // the backlog whose totals include this chunk
    PolicyBacklog::Entry entry;
    pb::ChunkRecord record;
    Conversion conversion;
    Transfer transfer{};
  };
  std::optional<WaitExplanation> WhyHeld() const;
  Task<void> StartAll();
  // Reads the chunk's record again, decides what its policy requires now, and updates the backlog's totals.
  Task<Status> Review(Job* job);
  ConversionTargets ChooseTargets(const pb::ChunkRecord& record, const Verdict& verdict);
  // Starts, postpones or skips the conversion. Returns false if the scheduler does not let it start yet, or the
  // metaserver is stopping.
  bool Start(Job& job);
  Task<void> Run(Job job);
  void NoteFailure(Job& job, const Error& error);
  void Postpone(Job& job, RetryState retry);
  static void Recount(Job& job, const Verdict& verdict);

  Recovery& recovery_;

  std::shared_ptr<PolicyBacklog> backlog_ = std::make_shared<PolicyBacklog>();
  Fleet fleet_;
  // The retry delays of chunks that could not be converted. Its size is limited; a chunk without an entry is tried
  // again in every scan of the chunks.
  RetryStates retries_;
  // The latest reason why a chunk had to wait while retries_ was full, kept for the status report. Cleared when a
  // conversion succeeds.
  std::optional<WaitReason> overflow_;
  bool starting_ = false;
  SteadyTime ticked_{};
  std::string last_error_;
  // For measuring the speed: recent seconds spent converting, and the bytes per server converted in them.
  double worked_seconds_ = 0, worked_load_ = 0;
};

}  // namespace shoal::meta
