// Census: how many copies the chunks have, which have none in reach, and whether that knowledge is current.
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

// Every report takes its counts from here. Counters follow each change of a chunk record: those of all chunks, and
// apart from them those of absent servers, which must not wait for a pass through all. A scan adds the chunks with a
// copy that is known to be bad, and those that wait for repair. One scan runs at a time, in the background. While
// something may be lost it scans by itself, so that health() is recent. In memory only. Watches kChunk. Namespace
// thread; owner: ChunkService.
class Census final : public RecordWatcher, ChunkContext {
 public:
  using Found = Losses;
  // `read` counts the chunk records that are read.
  Census(const ChunkContext& context, ChunkMoments& moments, Counter& read);
  void Changed(const RecordChange& change) override { count_.Changed(change); }
  void Tick();
  // For reports: returns within seconds. Where scans take longer, it gives the last one, or what was found so far.
  Task<Result<Found>> Look();
  // For decisions: complete only if a scan that began after the call has ended by `deadline`, or a long one has found
  // all replicated chunks in reach, and nothing has failed since.
  Task<Result<Found>> LookUntil(SteadyTime deadline);
  Assessment AssessLoss() const;  // of health()
  void FillTroubled(const Found& found, pb::ClusterStatusResponse* out);
  // For the next two: counts all chunks if that is needed, and waits for it unless that takes long.
  Task<void> CountAll() { return count_.RefreshTotals(); }
  // Its `copies`, `copies_age_ms`, `parts` and `crowded_chunks`; `not_known` if the last count could not read all.
  void FillCopies(pb::Overview* out) const;
  // As in CopyCounts. While a count is due, at least the queued repairs are missing. A plain value.
  struct Backlog {
    uint64_t missing = 0, waiting = 0;
  };
  Backlog backlog() const;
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
  std::optional<CopyCounts> Copies() const;

  ChunkMoments& moments_;
  Counter& read_;
  ChunkCount count_;
  TroubledNames names_;
  Status health_;
  bool scanning_ = false;
  std::optional<LossScan> scan_;  // under way, and no longer waiting for the ChunkCount
  uint64_t scans_ = 0;            // begun
  Ended last_;
  WaitList scan_ended_{background_.loop()};
};

}  // namespace shoal::meta
