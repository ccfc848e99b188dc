// ChunkCount: running counts of the chunks by how many of their replicas or parts can be reached.
#pragma once

#include <memory>
#include <optional>
#include <set>

#include "common/base/metrics.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/absences.h"
#include "metaserver/survey/chunk_moment.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Returns the chunkservers that clients can read from at this moment.
std::set<ServerId> LiveServers(const Chunkservers& servers);

// Counts the chunks by their number of replicas or parts on live servers. Changed updates the counts for each changed
// chunk record, so chunk records are scanned, on a background thread, only in two cases:
// - A server goes down, is declared gone for good, or returns. Then that server's chunks are scanned.
// - A report needs the totals for the first time. Then all chunks are scanned. This is repeated after an error, when
//   the servers or racks have changed in a cluster with erasure codes, and often if the chunks are few.
// The two kinds of scan run side by side, so that a report on a failed server need not wait for all chunks. In memory
// only. Namespace thread; owner: Census.
class ChunkCount final : public RecordWatcher, ChunkContext {
 public:
  // Counts of the chunks on absent servers, and the server states that they assume. `sums` follows every change of a
  // chunk record, but `absences` may lag behind the servers' real states.
  struct Tally {
    Absences absences;
    AbsentSums sums;
  };

  // `read` counts the chunk records that scans read.
  ChunkCount(const ChunkContext& context, ChunkMoments& moments, Counter& read)
      : ChunkContext(context), moments_(moments), read_(read) {}
  void Tick();
  void Changed(const RecordChange& change) override;
  // Starts rescanning the chunks of servers whose state has changed, and waits until that ends or has run for 2.5 s.
  // Returns database errors.
  Task<Status> CatchUp();
  // Starts a scan of all chunks if one is due. Waits up to a second for it if it is the first, or the chunks are few.
  Task<void> RefreshTotals();

  // Returns the counts of all chunks by their replicas or parts on live servers, ignoring damage. Returns nothing until
  // the first scan of all chunks has ended.
  std::optional<CopyCounts> Copies() const;
  // Returns the number of erasure-coded chunks that have too many parts on one server or in one rack.
  int64_t crowded() const { return totals_now_ ? totals_now_->crowded : 0; }
  const Status& totals_status() const { return totals_status_; }  // how the last scan of all chunks ended

  const Tally& tally() const { return tally_; }
  bool IsComplete() const;  // true if the counts are up to date on which servers are reachable
  // Returns true if the counts are up to date both on which servers are reachable and on which absent ones are expected
  // back.
  bool IsCurrent() const;
  // Returns the chunks that may be unavailable or lost because of absent servers. May include some that no longer are.
  const std::set<ChunkId>& doubtful() const { return doubtful_; }
  // True if doubtful() is incomplete because it reached its size limit.
  bool doubtful_left_out() const { return doubtful_left_out_; }

 private:
  // Counts of all chunks, as if every server were live.
  struct Totals {
    // Adds the chunk to the counts (`sign` 1) or subtracts it (-1).
    void Add(const pb::ChunkRecord& record, int sign);

    std::shared_ptr<const ClusterHealth> health;  // judges whether a chunk's parts are too close together
    CopyCounts copies;
    int64_t crowded = 0;
    size_t layout = 0;        // HashOfLayout() when the scan of all chunks began
    std::set<ServerId> live;  // the servers that were live when the scan of all chunks began
  };

  Absences Present() const;
  // Returns a server whose state in `present` differs from the state that the counts assume, so that its chunks must be
  // rescanned. With `reach`, ignores differences that are only in whether an absent server is expected back.
  std::optional<ServerId> NextToCount(const Absences& present, bool reach) const;
  void ForgetIfQuicker(const Absences& present);
  void Start();
  Task<void> Run();
  Task<Status> Count(ServerId server, Absences::State state);
  void Remember(ChunkId chunk);
  bool AreFew() const;
  // Returns a hash of the number of policies and of the server properties, such as racks, that decide where
  // erasure-coded parts may be placed.
  size_t HashOfLayout() const;
  bool AreTotalsDue() const;
  Task<void> CountTotals();

  ChunkMoments& moments_;
  Counter& read_;

  Tally tally_;
  // Set while one server's chunks are being scanned: the counts that will replace `tally_`. They already assume that
  // server's new state, and the scan's sums are added to them when it ends.
  std::optional<Tally> next_;
  std::set<ChunkId> doubtful_;
  bool doubtful_left_out_ = false;
  bool running_ = false;
  Status last_;  // the result of the last Run()
  SteadyTime began_{}, next_look_{};
  WaitList counted_{background_.loop()};

  std::optional<Totals> totals_now_;
  // Set while all chunks are being scanned: the changes since that scan began. It gets the scan's counts at the end,
  // and then replaces `totals_now_`.
  std::optional<Totals> totals_next_;
  bool counting_totals_ = false;
  Status totals_status_;
  SteadyTime totals_due_{};  // the earliest time for repeating the scan of all chunks
};

}  // namespace shoal::meta
