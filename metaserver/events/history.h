// History: what was going on in the last hour, day and month.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <string>

#include "common/os/files.h"
#include "common/proto/events.pb.h"

namespace shoal::meta {

// Keeps samples of the last hour as they come, and sums of them: a minute each for a day, half an hour each for a
// month. One thread; owner: Top, or the Mirror of a standby.
class History {
 public:
  void Add(const pb::Sample& sample);
  // The finest samples that go back so many seconds, oldest first.
  void Fill(uint32_t seconds, pb::TopResponse* out) const;
  // The reverse: what Fill has given elsewhere takes the place of these samples.
  void Take(uint32_t seconds, const pb::TopResponse& filled);

  // In a metaserver's data directory, never synced; `Save` is given what Encode gave. They block, and log errors.
  void Load(Files& files, const std::string& dir);
  static void Save(Files& files, const std::string& dir, const std::string& bytes);

  // For a file. What can't be understood is left out: it says whether anything was.
  std::string Encode() const;
  bool Decode(const std::string& bytes);

 private:
  // Samples of one length. `open`: the sum that is not complete yet.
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
