// PolicyRunner: converts the chunks that a sweep has found, a few at a time.
#pragma once

#include <memory>

#include "metaserver/balance/pace.h"
#include "metaserver/chunks/conversion.h"
#include "metaserver/db/options.h"
#include "metaserver/policy/backlog.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Background;
class Balancer;
class ChunkWriters;
class Chunkservers;
class Recovery;
class Repairer;
class Sessions;

// Judges each chunk again when its turn comes, and keeps the backlog's tally in step. A server builds for two
// conversions at a time, within a budget that grows at the balancer's pace. Only one conversion uses the reserve. A
// chunk that can't be converted gets a Setback, with a pause that doubles, and comes back with a later sweep.
// Namespace thread; owner: ChunkService. Nothing here is durable.
class PolicyRunner {
 public:
  PolicyRunner(Background& background, const MetaServerOptions& options, Driver& driver, const FileSystem& file_system,
               Sessions& sessions, Chunkservers& servers, const ChunkWriters& writers, Recovery& recovery,
               const Repairer& repairer, Balancer& balancer)
      : background_(background),
        options_(options),
        driver_(driver),
        file_system_(file_system),
        sessions_(sessions),
        servers_(servers),
        writers_(writers),
        recovery_(recovery),
        repairer_(repairer),
        balancer_(balancer) {}

  // Replaces what has not begun.
  void Take(PolicyBacklog backlog);
  void UseFleet(Fleet fleet) { fleet_ = std::move(fleet); }
  void Tick();
  // Policies or servers have changed, so everything is worth another try.
  void ForgetSetbacks();
  // Ends the pauses of those that cost nothing to try.
  void Hurry();

  const PolicyBacklog& backlog() const { return *backlog_; }
  const Fleet& fleet() const { return fleet_; }
  const Setbacks& setbacks() const { return setbacks_; }
  bool idle() const { return backlog_->due.empty() && running_.empty(); }
  PolicyOutlook Outlook() const;

 private:
  struct Job {
    std::shared_ptr<PolicyBacklog> backlog;  // that counts it
    PolicyBacklog::Entry entry;
    pb::ChunkRecord record;
    Conversion conversion;
  };
  struct Lane {
    Budget budget;
    uint32_t running = 0;
  };
  std::optional<Standstill> Hindrance() const;
  Task<void> StartAll();
  // Reads the record, and counts its verdict.
  Task<Status> Review(Job* job);
  // False: it has to wait for its turn.
  bool Start(Job& job);
  std::set<ServerId> BusyServers();
  Task<void> Run(Job job);
  void NoteFailure(Job& job, const Error& error);
  void SetBack(Job& job, Setback setback);
  static void Recount(Job& job, const Verdict& verdict);

  Background& background_;
  const MetaServerOptions& options_;
  Driver& driver_;
  const FileSystem& file_system_;
  Sessions& sessions_;
  Chunkservers& servers_;
  const ChunkWriters& writers_;
  Recovery& recovery_;
  const Repairer& repairer_;
  Balancer& balancer_;

  std::shared_ptr<PolicyBacklog> backlog_ = std::make_shared<PolicyBacklog>();
  Fleet fleet_;
  Setbacks setbacks_;                   // bounded: chunks beyond that are tried once in each sweep
  std::optional<WaitReason> overflow_;  // of the last of those, unless a conversion has succeeded since
  std::set<ChunkId> running_;
  std::map<ServerId, Lane> lanes_;
  bool starting_ = false, in_reserve_ = false;
  Duration rest_{};  // of all conversions after a failure; it doubles until one succeeds
  SteadyTime rest_until_{}, ticked_{};
  std::string last_error_;
  double worked_seconds_ = 0, worked_load_ = 0;  // lately
};

}  // namespace shoal::meta
