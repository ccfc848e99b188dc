// History: the cluster's activity statistics for the last hour, day and month.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <string>

#include "common/os/files.h"
#include "common/proto/events.pb.h"

namespace shoal::meta {

// Keeps activity samples: each sample of the last hour, per-minute sums for a day, and half-hour sums for a month. One
// thread; owner: Top, or the Mirror of a standby.
class History {
 public:
  void Add(const pb::Sample& sample);
  // Adds to `out`, oldest first, all samples of the finest resolution that reaches back `seconds`. Some may be older
  // than that.
  void Fill(uint32_t seconds, pb::TopResponse* out) const;
  // Replaces the samples of the resolution that covers `seconds` with `filled`, the output of Fill on another
  // metaserver.
  void Take(uint32_t seconds, const pb::TopResponse& filled);

  // Read and write the history file in the data directory `dir`, without syncing. Save takes the output of Encode. Both
  // block. Save logs its errors; Load ignores an unreadable file, and logs a damaged one.
  void Load(Files& files, const std::string& dir);
  static void Save(Files& files, const std::string& dir, const std::string& bytes);

  // Convert to and from the file format. Decode returns false, and changes nothing, if `bytes` is damaged.
  std::string Encode() const;
  bool Decode(const std::string& bytes);

 private:
  // The samples of one resolution. `open` is the sum that is still accumulating.
  struct Level {
    uint32_t step_ms;
    size_t kept;
    std::deque<pb::Sample> samples;
    pb::Sample open;
  };
  static void Sum(const pb::Sample& sample, pb::Sample* into);

  std::array<Level, 3> levels_{Level{0, 720, {}, {}}, Level{60'000, 24 * 60, {}, {}},
                               Level{30 * 60'000, 31 * 48, {}, {}}};
};

}  // namespace shoal::meta
