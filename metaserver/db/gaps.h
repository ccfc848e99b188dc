// DIR/check.gaps: the transaction numbers that the starts of a metaserver without standbys have left out.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "common/os/files.h"

namespace shoal::meta {

inline constexpr char kGapsFile[] = "check.gaps";

// Whoever knows that a number in a gap was durable knows another history: this metadata is an older copy. Each start
// raises the numbers, so without the earlier gaps a copy would pass for current after one more start. The file is never
// synced, and a failure only leaves a gap unknown. A plain value.
class Gaps {
 public:
  // Reads those of earlier starts, and adds the one between `end`, the state's last transaction, and `next`. `history`
  // names cluster and incarnation. Blocks.
  static Gaps Add(Files& files, const std::string& data, const std::string& history, uint64_t end, uint64_t next);

  // Where the state ended before the gap that has this number. Nothing: it is in none.
  std::optional<uint64_t> EndBefore(uint64_t txn) const;

 private:
  std::vector<std::pair<uint64_t, uint64_t>> gaps_;  // without their ends
};

}  // namespace shoal::meta
