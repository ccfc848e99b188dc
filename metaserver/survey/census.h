// Census: counts how many copies the chunks have and which chunks are unreadable, and knows whether those counts are
// current.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/cluster/certainty.h"
#include "metaserver/chunks/context.h"
#include "metaserver/survey/chunk_count.h"
#include "metaserver/survey/loss_scan.h"
#include "metaserver/survey/troubled_names.h"
#include "metaserver/txn/background.h"
#include "metaserver/txn/driver.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

// The source of the chunk counts in the cluster's status and health reports. A ChunkCount keeps running counts, updated
// on each change of a chunk record. It counts the chunks of absent servers separately, so that those figures need not
// wait for a scan of all chunks. A background LossScan then examines the chunks that have a known bad copy or await
// repair. Only one such scan runs at a time. While data may be lost, scans also start unasked, so that health() stays
// recent. In memory only. Namespace thread; owner: ChunkService.
class Census final : public RecordWatcher, ChunkContext {
 public:
  using Found = Losses;
  // `read` is the metric that counts the chunk records read by scans.
  Census(const ChunkContext& context, ChunkMoments& moments, Counter& read);
  void Changed(const RecordChange& change) override { count_.Changed(change); }
  void Tick();
  // Returns the numbers of under-replicated, unavailable and lost chunks, for a report. Waits only a few seconds. If
  // scans take longer, returns the last scan's result, or what the running scan has found so far.
  Task<Result<Found>> Look();
  // Returns the numbers of under-replicated, unavailable and lost chunks, for a caller that acts on them. The result is
  // `complete` only if a scan that began after this call has ended by `deadline`. An earlier scan is also accepted if
  // it was slow, found no replicated chunk unavailable, and nothing has failed since.
  Task<Result<Found>> LookUntil(SteadyTime deadline);
  Assessment AssessLoss() const;  // Returns whether data is lost, is not lost, or whether that is not known yet.
  void FillTroubled(const Found& found, pb::ClusterStatusResponse* out);
  // Updates the counts that FillCopies and backlog() report, by scanning all chunks if that is due. Waits up to a
  // second for the scan.
  Task<void> CountAll() { return count_.RefreshTotals(); }
  // Fills `copies`, `copies_age_ms`, `parts` and `crowded_chunks` in `out`. Also sets `not_known` in its status if the
  // last scan of all chunks failed, or if erasure codes are in use and no such scan has ended yet.
  void FillCopies(pb::Overview* out) const;
  // The outstanding repair work. `missing` counts the replicas and parts that repair can make; while the counts are out
  // of date, it is at least the number of queued repairs. `waiting` counts the chunks that have too few reachable
  // replicas or parts to be repaired.
  struct Backlog {
    uint64_t missing = 0, waiting = 0;
  };
  Backlog backlog() const;
  // Returns kCorrupt if scans have found lost chunks.
  const Status& health() const { return health_; }

 private:
  // The state of the servers and of known damage, on which a scan's result depends. Comparing two shows whether that
  // result still holds.
  struct Situation {
    std::map<ServerId, BootTime> absent;  // the servers that are not live, each with the time of its death, or 0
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
    uint64_t number = 0;  // the scan's sequence number; 0 if no scan has ended yet
    Situation situation;
    Result<Found> found;
    SteadyTime at{};
    Duration took{};
  };
  Situation Present() const;
  // Returns true if damage, pending repairs or removed servers mean that chunks may be lost. A server that is only down
  // does not count.
  bool MayHaveLosses() const;
  bool IsLastCurrent() const;
  void StartScan();
  Task<void> RunScan();
  void SetHealth(const Found& found);
  std::optional<CopyCounts> Copies() const;

  ChunkMoments& moments_;
  Counter& read_;
  ChunkCount count_;
  TroubledNames names_;
  Status health_;
  bool scanning_ = false;
  std::optional<LossScan> scan_;  // the running scan; empty while RunScan still waits for `count_` to catch up
  uint64_t scans_ = 0;            // the number of scans begun so far
  Ended last_;
  WaitList scan_ended_{background_.loop()};
};

}  // namespace shoal::meta
