// CopiesCount: how many copies or parts all chunks have, against how many they should.
#pragma once

#include <memory>
#include <optional>
#include <set>

#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/health.h"
#include "metaserver/survey/absences.h"
#include "metaserver/survey/chunk_moment.h"

namespace shoal::meta {

// Those that can be read from at this moment.
std::set<ServerId> LiveServers(const Chunkservers& servers);

// When somebody first asks, it goes through all chunk records on the thread for walks, and counts them as if all
// servers were live. From then on its counters follow each change of a record.
// It counts again only after an error, when racks or servers have changed under coded chunks, or where the chunks are
// few. Watches kChunk. Owner: Census; namespace thread.
class CopiesCount final : public RecordWatcher, ChunkContext {
 public:
  CopiesCount(const ChunkContext& context, ChunkMoments& moments, Counter& read)
      : ChunkContext(context), moments_(moments), records_read_(read) {}
  void Changed(const RecordChange& change) override;
  // Begins a count when one is needed, and waits for it unless that takes long.
  Task<void> Refresh();

  // A plain value.
  struct Counts {
    void Add(const pb::ChunkRecord& record, int sign);
    std::shared_ptr<const ClusterHealth> health;  // for crowding
    CopyCounts copies;
    int64_t crowded = 0;
  };
  const std::optional<Counts>& counts() const { return counts_; }  // none before the first count has ended
  const Status& read() const { return read_; }

 private:
  Task<void> Run();
  bool IsOld() const;
  bool AreFew() const;
  size_t HashOfLayout() const;  // of what decides where parts may be

  ChunkMoments& moments_;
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
