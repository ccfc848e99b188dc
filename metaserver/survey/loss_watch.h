// LossWatch: which chunks have no good copy in reach, and the names of their files.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/cluster/certainty.h"
#include "metaserver/chunks/context.h"
#include "metaserver/survey/loss_scan.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// An AbsentCount has the chunks with a copy on a server that is away or removed. A scan adds those with a copy that is
// known to be bad, and those that wait for repair; all others have every copy. One scan runs at a time, in the
// background. While something may be lost it scans by itself, so that health() is recent. The names of a few of the
// files are searched for in the background. In memory only. Namespace thread; owner: ChunkService.
class LossWatch : ChunkContext {
 public:
  using Found = Losses;
  // `read` counts the chunk records that are read.
  LossWatch(const ChunkContext& context, ChunkMoments& moments, AbsentCount& absent, Counter& read)
      : ChunkContext(context), moments_(moments), absent_(absent), read_(read) {}
  void Tick();
  // For reports: returns within seconds. Where scans take longer, it gives the last one, or what was found so far.
  Task<Result<Found>> Look();
  // For decisions: complete only if a scan that began after the call has ended by `deadline`, or a long one has found
  // all replicated chunks in reach, and nothing has failed since.
  Task<Result<Found>> LookUntil(SteadyTime deadline);
  Assessment AssessLoss() const;  // of health()
  void FillTroubled(const Found& found, pb::ClusterStatusResponse* out);
  // What absent servers and, as of the last scan, bad replicas change in the counts of copies.
  CopyCounts Shortfall() const;
  // kCorrupt when something is lost.
  const Status& health() const { return health_; }

 private:
  // What the result of a scan depends on. A plain value.
  struct Situation {
    std::map<ServerId, BootTime> absent;  // and since when each is dead
    size_t servers = 0, removed = 0, damage = 0, lost = 0, backlog = 0;
    uint64_t reports = 0;
    bool loading = false;
    bool HasServersOf(const Situation& other) const { return absent == other.absent && servers == other.servers; }
    bool HasLossesOf(const Situation& other) const {
      return removed == other.removed && damage == other.damage && lost == other.lost && reports == other.reports &&
             loading == other.loading;
    }
  };
  struct Ended {
    uint64_t number = 0;  // 0: none has
    Situation situation;
    Result<Found> found;
    SteadyTime at{};
    Duration took{};
  };
  Situation Present() const;
  bool MayHaveLosses() const;  // servers that are only away lose nothing
  bool IsLastCurrent() const;
  void StartScan();
  Task<void> RunScan();
  void SetHealth(const Found& found);
  std::string NameOf(const ChunkUser& file);
  Task<void> FindNames();
  Task<Result<std::map<uint64_t, std::pair<uint64_t, std::string>>>> FindEntries(std::set<uint64_t> inodes);

  ChunkMoments& moments_;
  AbsentCount& absent_;
  Counter& read_;
  Status health_;
  bool scanning_ = false;
  std::optional<LossScan> scan_;  // under way, and no longer waiting for the AbsentCount
  uint64_t scans_ = 0;            // begun
  Ended last_;
  WaitList scan_ended_{background_.loop()};
  std::map<uint64_t, std::string> names_;  // by inode; "": not found yet
  bool finding_ = false;
  bool new_names_ = false;  // some of names_ were never searched for
  SteadyTime next_find_{};
};

}  // namespace shoal::meta
