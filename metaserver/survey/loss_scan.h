// LossScan: counts the chunks that are short of copies, unavailable or lost, and their files.
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "metaserver/registry/health.h"
#include "metaserver/survey/chunk_count.h"
#include "metaserver/survey/chunk_users.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// The result of a LossScan: how many chunks are under-replicated, unavailable or lost, and which files are affected.
struct Losses {
  static constexpr size_t kNamed = 16;
  struct Files {
    uint64_t count = 0;
    std::vector<ChunkUser> first;  // the first kNamed of the affected files, in ChunkUser's sort order
  };
  uint64_t chunks_short = 0, chunks_unavailable = 0, chunks_lost = 0;
  uint64_t coded_unavailable = 0, coded_lost = 0;  // how many of the unavailable and lost chunks are erasure-coded
  Files files_unavailable, files_lost;
  bool more_files = false;  // too many files were affected to remember, so the file counts are lower bounds
  bool complete = false;    // every chunk that may be affected has been examined
  // The correction for damaged replicas and parts, to be added to counts that assume none is damaged.
  CopyCounts damage;
};

// Counts under-replicated, unavailable and lost chunks and their files, on a background thread. Starting from a
// ChunkCount's totals, it examines the `listed` chunks and those that absent servers may have made unreadable. If the
// in-memory list of the latter has overflowed, it scans all chunks of the absent servers. If the repair queue has
// overflowed, it also scans the repair records in the database.
// The result describes the moment of construction, so await the first Step without suspending in between. Namespace
// thread; owner: Census.
class LossScan : ChunkContext {
 public:
  using BadCopies = std::deque<std::pair<InstanceId, BadCopy>>;
  // The chunks of the damaged replicas in `bad` are examined in addition to `listed`.
  LossScan(const ChunkContext& context, ChunkMoments& moments, const ChunkCount& absent, Counter& read,
           std::vector<ChunkId> listed, BadCopies bad);
  bool done() const { return bad_.empty() && next_listed_ == listed_.size() && next_work_.empty() && places_.empty(); }
  // Examines the next batch of chunks. Returns database errors.
  Task<Status> Step();
  const Losses& found() const { return shown_; }  // the results of the steps so far
  // Frees the scan's large containers on the background thread, so as not to stall the namespace thread.
  Task<void> End();

 private:
  // A chunk that can't be read.
  struct Unreadable {
    ChunkId id;
    pb::Safety safety = pb::SAFE;
    bool coded = false, shared = false;
    InodeId file;
    uint64_t index = 0;
  };
  // The next four functions run on the background scan thread.
  Status JudgeSome();
  Status JudgeSomeWork();
  Status Judge(ChunkId chunk, const pb::ChunkRecord& record);
  Status FindUsers(const Unreadable& chunk);
  Task<Status> FindHiddenUsers();
  void Add(const Unreadable& chunk, const std::vector<ChunkUser>& users);
  void Show();

  ChunkMoments& moments_;
  Counter& read_;
  const Absences absences_;
  // True if the ChunkCount was up to date on which servers are reachable when this scan was created.
  const bool counted_;
  std::optional<ClusterHealth> health_;
  ChunkMoment moment_;
  std::vector<ChunkId> listed_;  // chunks to examine; sorted by the first step
  BadCopies bad_;                // damaged replicas; the first step moves their chunks to `listed_`
  size_t next_listed_ = 0;
  bool begun_ = false;
  const bool reads_work_;
  Key next_work_;  // the next repair record to scan; empty if none is left
  // A scan position for each absent server that is still to be scanned, by ascending id.
  std::vector<ChunkMoment::Place> places_;
  // This step's unreadable chunks that are shared or whose file has no name. Their files must be looked up on the
  // namespace thread.
  std::vector<Unreadable> hidden_;
  int64_t short_;
  Losses found_, shown_;
  std::set<ChunkUser> files_unavailable_, files_lost_;
};

}  // namespace shoal::meta
