// CopiesCount: how many copies or parts all chunks have, against how many they should.
#pragma once

#include <memory>
#include <optional>
#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/loss_watch.h"

namespace shoal::pb {
class Overview;
}

namespace shoal::meta {

// Those that can be read from at this moment.
std::set<ServerId> LiveServers(const Chunkservers& servers);

// When somebody first asks, it goes through all chunk records on the thread for walks, and counts them as if all
// servers were live. From then on its counters follow each change of a record, and the LossWatch tells what is amiss.
// It counts again only after an error, when racks or servers have changed under coded chunks, or where the chunks are
// few. Watches kChunk. Owner: ChunkService; namespace thread.
class CopiesCount final : public RecordWatcher, ChunkContext {
 public:
  CopiesCount(const ChunkContext& context, ChunkMoments& moments, const AbsentCount& absent, const LossWatch& losses,
              Counter& read)
      : ChunkContext(context), moments_(moments), absent_(absent), losses_(losses), records_read_(read) {}
  void Changed(const RecordChange& change) override;
  // Begins a count when one is needed, and waits for it unless that takes long.
  Task<void> Refresh();
  // Its `copies`, `copies_age_ms`, `parts` and `crowded_chunks`; `not_known` if the last count could not read all.
  void Fill(pb::Overview* out) const;
  // Copies and parts that repairs have made since the start. Any thread.
  uint64_t made() const;
  // Copies that have to be made, and can be. Too few while a count is due, as after servers were given up.
  uint64_t missing() const;
  bool due() const { return !counts_ || !absent_.IsCurrent(); }
  // Chunks that are short of copies and have none in reach that another could be made of.
  uint64_t waiting() const;

 private:
  struct Counts {
    void Add(const pb::ChunkRecord& record, int sign);
    std::shared_ptr<const ClusterHealth> health;  // for crowding
    CopyCounts copies;
    int64_t crowded = 0;
  };
  Task<void> Run();
  bool IsOld() const;
  bool AreFew() const;
  size_t HashOfLayout() const;  // of what decides where parts may be
  CopyCounts Present() const;

  ChunkMoments& moments_;
  const AbsentCount& absent_;
  const LossWatch& losses_;
  Counter& records_read_;

  std::optional<Counts> counts_;
  std::optional<Counts> since_;  // the changes since the running count began
  Status read_;                  // how the last pass ended
  size_t layout_ = 0;            // when it began, as is the next
  std::set<ServerId> live_;
  bool running_ = false;
  SteadyTime counted_{};
  Duration took_{};
};

}  // namespace shoal::meta
