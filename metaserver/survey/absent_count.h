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

// When a server leaves, is given up or returns, its chunks are read once, on the thread for walks, one server after the
// other. Between these passes the counters follow each change of a chunk record. In memory only. Watches kChunk.
// Namespace thread; owner: Census.
class AbsentCount final : public RecordWatcher, ChunkContext {
 public:
  // Exact for the present chunk records, if the servers were as `absences` says. A plain value.
  struct Tally {
    Absences absences;
    AbsentSums sums;
  };

  AbsentCount(const ChunkContext& context, ChunkMoments& moments, Counter& read)
      : ChunkContext(context), moments_(moments), read_(read) {}
  void Tick();
  void Changed(const RecordChange& change) override;
  // Counts what has to be, and waits for that unless it has lasted long. Errors: those of the database.
  Task<Status> CatchUp();

  const Tally& tally() const { return tally_; }
  bool IsComplete() const;  // the tally knows which servers are in reach now
  bool IsCurrent() const;   // and which of the others are expected back
  // The doubtful chunks, and some that were.
  const std::set<ChunkId>& doubtful() const { return doubtful_; }
  bool doubtful_left_out() const { return doubtful_left_out_; }  // they are too many to remember

 private:
  Absences Present() const;
  // One whose state differs from the tally's. With `reach`: in more than whether it is expected back.
  std::optional<ServerId> NextToCount(const Absences& present, bool reach) const;
  void ForgetIfQuicker(const Absences& present);
  void Start();
  Task<void> Run();
  Task<Status> Count(ServerId server, Absences::State state);
  void Remember(ChunkId chunk);

  ChunkMoments& moments_;
  Counter& read_;
  Tally tally_;
  std::optional<Tally> next_;  // while a server's chunks are read: with its new state, but for what the pass finds
  std::set<ChunkId> doubtful_;
  bool doubtful_left_out_ = false;
  bool running_ = false;
  Status last_;  // how the last run ended
  SteadyTime began_{}, next_look_{};
  WaitList counted_{background_.loop()};
};

}  // namespace shoal::meta
