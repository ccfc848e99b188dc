// LossScan: counts the chunks that are short of copies, unavailable or lost, and their files.
#pragma once

#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "metaserver/registry/health.h"
#include "metaserver/survey/absent_count.h"
#include "metaserver/survey/chunk_users.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

// A plain value.
struct Losses {
  static constexpr size_t kNamed = 16;
  struct Files {
    uint64_t count = 0;
    std::vector<ChunkUser> first;  // up to kNamed
  };
  uint64_t chunks_short = 0, chunks_unavailable = 0, chunks_lost = 0;
  uint64_t coded_unavailable = 0, coded_lost = 0;  // of these
  Files files_unavailable, files_lost;
  bool more_files = false;  // than can be told apart in memory: their counts are lower bounds
  bool complete = false;    // every chunk that may be concerned was judged
  CopyCounts damage;        // what bad replicas and parts change in the counts of copies
};

// Corrects the counters of an AbsentCount by judging single chunks, on the thread for walks: the `listed` ones, and the
// doubtful ones of absent servers. If those were too many to remember, it finds them among all chunks of these servers.
// Likewise it reads the recorded repairs if the queue has left some out.
// All is as of the moment of construction, at which Step must be awaited first. Namespace thread; owner: Census.
class LossScan : ChunkContext {
 public:
  using BadCopies = std::deque<std::pair<InstanceId, BadCopy>>;
  // The chunks of `bad` count as listed.
  LossScan(const ChunkContext& context, ChunkMoments& moments, const AbsentCount& absent, Counter& read,
           std::vector<ChunkId> listed, BadCopies bad);
  bool done() const { return bad_.empty() && next_listed_ == listed_.size() && next_work_.empty() && places_.empty(); }
  // Judges the next few chunks. Errors: those of the database.
  Task<Status> Step();
  const Losses& found() const { return shown_; }  // so far
  // Frees on the other thread what may be large.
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
  // These four run on the thread for walks.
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
  const bool counted_;  // the absences are the present ones
  std::optional<ClusterHealth> health_;
  ChunkMoment moment_;
  std::vector<ChunkId> listed_;  // ascending after the first step
  BadCopies bad_;                // until then
  size_t next_listed_ = 0;
  bool begun_ = false;
  const bool reads_work_;
  Key next_work_;                           // empty: none is left
  std::vector<ChunkMoment::Place> places_;  // the servers that are left, ascending
  std::vector<Unreadable> hidden_;          // of this step: only an operation can tell who uses them
  int64_t short_;
  Losses found_, shown_;
  std::set<ChunkUser> files_unavailable_, files_lost_;
};

}  // namespace shoal::meta
