// DIR/check.gaps: the ranges of transaction numbers that a metaserver without standbys has skipped at its restarts.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/os/files.h"

namespace shoal::meta {

inline constexpr char kGapsFile[] = "check.gaps";

// The transaction numbers that the metaserver skipped at earlier restarts. If a peer has seen one of them as durable,
// this metadata must be an old copy. Each start skips ahead, so without this list an old copy would look current after
// one more restart. The file is never synced; a failed write only leaves a gap unknown.
class Gaps {
 public:
  // Returns the ranges of transaction numbers that earlier starts skipped, from the file in directory `data`. Appends
  // this start's range to the file: between `end`, the database's last transaction, and `next`. `history` identifies
  // the cluster and its restore count. Blocks.
  static Gaps Add(Files& files, const std::string& data, const std::string& history, uint64_t end, uint64_t next);

  // If `txn` is in a gap, returns the last transaction before that gap; otherwise nullopt.
  std::optional<uint64_t> EndBefore(uint64_t txn) const;

 private:
  std::vector<std::pair<uint64_t, uint64_t>> gaps_;  // both bounds are exclusive
};

}  // namespace shoal::meta
