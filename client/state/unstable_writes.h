// UnstableWrites: what was written to a chunk, acknowledged, and may not be on the servers' disks yet.
#pragma once

#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "client/journal/journal.h"
#include "common/base/ids.h"

namespace shoal::client {

// The checksums of acknowledged writes until a sync has covered them: when all servers of a chunk have lost their
// power, fsync compares what is there with them (LossCheck), and so never says that lost bytes are safe. 16 bytes for
// each block written; what is overwritten is forgotten. A plain container. Owner: the chunk's SyncProgress, between two
// opens Core; the engine's loop.
class UnstableWrites {
 public:
  // Bytes of one block, or zeros of any length.
  struct Piece {
    uint32_t begin = 0;  // in the chunk
    uint32_t length : 31 = 0;
    uint32_t zeros : 1 = 0;
    uint64_t sum = 0;  // BlockChecksum of exactly these bytes
    uint32_t end() const { return begin + length; }
  };

  static_assert(sizeof(Piece) == 16, "they stand in the journal as they are");
  // Whose they are in the journal, if there is one. A plain value.
  struct Place {
    Journal* journal;
    InodeId inode;
    uint64_t index;
  };

  // `total`: the pieces of all, kept up to date here; it must live longer.
  explicit UnstableWrites(size_t& total, Place place = {}) : total_(total), place_(place) {}
  ~UnstableWrites();
  UnstableWrites(const UnstableWrites&) = delete;
  UnstableWrites& operator=(const UnstableWrites&) = delete;

  // A write: segments of offset and length in the chunk, and a checksum for each part of one within one block; none:
  // zeros. `seen`: the highest transaction of the metaserver that was known before it was sent.
  void Add(std::span<const std::pair<uint32_t, uint32_t>> segments, std::span<const uint64_t> sums,
           ChunkVersion version, TxnId seen);
  // Bytes that were cut off or dropped. Of a piece of which they are a part only zeros are still known.
  void Forget(uint32_t begin, uint32_t end);

  // All were written at this version: whoever synced that one has synced them.
  bool OnlyAt(ChunkVersion version) const { return version == version_ && !mixed_; }
  // Known to be there after this transaction.
  void SetSince(TxnId txn);
  TxnId since() const { return since_; }
  // What is to be found in the chunk now, ascending; of a piece that was overwritten in part nothing can be said.
  std::vector<Piece> Current() const;
  bool empty() const { return pieces_.empty(); }
  size_t size() const { return pieces_.size(); }
  bool journaled() const { return place_.journal != nullptr; }
  // The oldest record first.
  void Inherit(JournalEntry entry);

 private:
  void Replace(std::vector<Piece> pieces);
  // The pieces from this one on.
  void Record(size_t first);
  size_t& total_;
  const Place place_;
  std::vector<JournalEntry> records_;
  size_t recorded_ = 0, room_ = 0;  // pieces in the last of them, and how many more fit
  std::vector<Piece> pieces_;       // in the order of the writes
  size_t compacted_ = 0;            // how many the last compaction has left
  ChunkVersion version_;
  bool mixed_ = false;
  TxnId since_;
};

}  // namespace shoal::client
