// AbsentCount: counters of the chunks that have a replica or part on an absent server.
#pragma once

#include <optional>
#include <set>

#include "common/base/metrics.h"
#include "metaserver/chunks/context.h"
#include "metaserver/survey/absences.h"
#include "metaserver/survey/chunk_moment.h"
#include "metaserver/txn/background.h"

namespace shoal::meta {

// Counts the chunks that are affected by absent chunkservers. When a server goes down, is declared gone for good, or
// returns, its chunk records are scanned once on a background thread, one server at a time. Between scans, Changed
// updates the counts for each changed chunk record. In memory only. Namespace thread; owner: Census.
class AbsentCount final : public RecordWatcher, ChunkContext {
 public:
  // Chunk counts, and the server states that they assume. `sums` follows every change of a chunk record, but `absences`
  // may lag behind the servers' real states.
  struct Tally {
    Absences absences;
    AbsentSums sums;
  };

  AbsentCount(const ChunkContext& context, ChunkMoments& moments, Counter& read)
      : ChunkContext(context), moments_(moments), read_(read) {}
  void Tick();
  void Changed(const RecordChange& change) override;
  // Starts rescanning the chunks of servers whose state has changed, and waits until that ends or has run for 2.5 s.
  // Returns database errors.
  Task<Status> CatchUp();

  const Tally& tally() const { return tally_; }
  bool IsComplete() const;  // true if the tally is up to date on which servers are reachable
  // Returns true if the counts are up to date both on which servers are reachable and on which absent ones are expected
  // back.
  bool IsCurrent() const;
  // Returns the chunks that may be unavailable or lost because of absent servers. May include some that no longer are.
  const std::set<ChunkId>& doubtful() const { return doubtful_; }
  // True if doubtful() is incomplete because it reached its size limit.
  bool doubtful_left_out() const { return doubtful_left_out_; }

 private:
  Absences Present() const;
  // Returns a server whose state in `present` differs from that in the tally. With `reach`, ignores differences that
  // are only in whether an absent server is expected back.
  std::optional<ServerId> NextToCount(const Absences& present, bool reach) const;
  void ForgetIfQuicker(const Absences& present);
  void Start();
  Task<void> Run();
  Task<Status> Count(ServerId server, Absences::State state);
  void Remember(ChunkId chunk);

  ChunkMoments& moments_;
  Counter& read_;
  Tally tally_;
  // Set while one server's chunks are being scanned: the tally that will replace `tally_`. It already has that server's
  // new state, and gets the scan's sums when the scan ends.
  std::optional<Tally> next_;
  std::set<ChunkId> doubtful_;
  bool doubtful_left_out_ = false;
  bool running_ = false;
  Status last_;  // the result of the last Run()
  SteadyTime began_{}, next_look_{};
  WaitList counted_{background_.loop()};
};

}  // namespace shoal::meta
