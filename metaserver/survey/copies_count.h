// CopiesCount: how many copies or parts all chunks have, against how many they should.
#pragma once

#include <array>
#include <map>
#include <optional>
#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/db/chunk_pass.h"
#include "metaserver/db/walk_thread.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/health.h"
#include "metaserver/txn/driver.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

// Those that can be read from at this moment.
std::set<ServerId> LiveServers(const Chunkservers& servers);

// Goes through all chunk records on the thread for walks, a part at a time, when somebody asks and the last count is
// old: a second, or twenty times what counting took; a quick one at once when servers have come or gone. Owner:
// ChunkService; namespace thread.
class CopiesCount : ChunkContext {
 public:
  CopiesCount(const ChunkContext& context, WalkThread& thread) : ChunkContext(context), thread_(thread) {}
  // Begins another count when it is time, and waits for it unless that takes long.
  Task<void> Refresh();
  // Its `copies`, `parts` and `crowded_chunks`; `not_known` if the last count could not read all records.
  void Fill(pb::Overview* out) const;
  // Copies and parts that repairs have made since the start. Any thread.
  uint64_t made() const;
  // How long ago; nothing: never.
  std::optional<Duration> age() const;
  // Copies that have to be made, and can be: those made since the count are left out. Too few while another count is
  // due because servers were given up.
  uint64_t missing() const;
  bool due() const { return !counted_ || gone_ != GoneServers(); }
  // Chunks that are short of copies and have none in reach that another could be made of.
  uint64_t waiting() const { return counts_.waiting; }

 private:
  using Matrix = std::map<std::array<uint32_t, 3>, uint64_t>;  // (needed, wanted, present): chunks
  struct Counts {
    void Add(const ClusterHealth& health, const pb::ChunkRecord& record);
    Matrix matrix;
    uint64_t missing = 0, waiting = 0, crowded = 0;
    uint64_t made = 0;  // copies, when the snapshot was taken
  };
  Task<void> Run();
  bool IsOld() const;
  size_t GoneServers() const;

  WalkThread& thread_;

  Counts counts_;
  Status read_;              // how the last pass ended
  size_t gone_ = 0;          // servers that did not count
  std::set<ServerId> live_;  // those in reach
  bool running_ = false;
  std::optional<SteadyTime> counted_;
  Duration took_{};
};

}  // namespace shoal::meta
