// LossScan: counts the chunks that are short of copies, unavailable or lost, and their files.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "metaserver/registry/health.h"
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
};

// Judges each chunk once: first the `listed` ones, then all others that have a replica or part on an `absent` server.
// The latter are read a page at a time, so their number has no limit. Namespace thread; owner: LossWatch.
class LossScan {
 public:
  LossScan(Driver& driver, Store& store, ClusterHealth health, std::vector<ChunkId> listed, std::set<ServerId> absent);
  bool done() const { return next_listed_ == listed_.size() && server_ == absent_.end(); }
  // Judges the next few chunks. Errors: those of the database.
  Task<Status> Step();
  Losses found() const;  // so far

 private:
  struct Judged {
    pb::Safety safety = pb::SAFE;
    bool coded = false;
    // If it can't be read: its file, or its number if it is shared.
    std::vector<ChunkUser> users;
    ChunkId shared;
  };
  // `holder`: the absent server under which the chunks were found; none for listed ones.
  Task<Status> Count(std::vector<ChunkId> chunks, ServerId holder);
  Status Judge(View& view, const std::vector<ChunkId>& chunks, ServerId holder, std::vector<Judged>* judged) const;
  void Add(const Judged& chunk);

  Driver& driver_;
  Store& store_;
  const ClusterHealth health_;
  std::vector<ChunkId> listed_;  // ascending
  size_t next_listed_ = 0;
  const std::set<ServerId> absent_;
  std::set<ServerId>::const_iterator server_ = absent_.begin();
  Key next_;  // of that server's chunks; empty: the first
  Losses found_;
  std::set<ChunkUser> files_unavailable_, files_lost_;
};

}  // namespace shoal::meta
