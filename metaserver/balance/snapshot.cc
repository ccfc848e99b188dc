#include "metaserver/balance/snapshot.h"

#include <algorithm>

#include "common/base/limits.h"
#include "common/base/test_cap.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/chunk_pass.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/transfers/part_repair.h"

namespace shoal::meta {
namespace {

// Of a replica file, beside the data: its first pages, and a page of checksums for each 511 blocks
// (chunkserver/replica/layout.h).
constexpr uint64_t kHeadBytes = 16 << 10;
constexpr uint64_t kBlocksPerPage = 511;
const size_t kMaxSurplus = TestCap<size_t>(10'000);

uint32_t BytesOnDisk(uint64_t data) {
  uint64_t blocks = (data + kBlockSize - 1) / kBlockSize;
  return static_cast<uint32_t>(kHeadBytes + blocks * kBlockSize + blocks / kBlocksPerPage * kBlockSize);
}

// Sizes of files. Chunks and inodes were mostly made in the same order: the next one wanted is the next one there.
class Sizes {
 public:
  explicit Sizes(const DbReader& reader) : cursor_(reader) {}
  uint64_t Of(uint64_t inode) {
    if (inode == inode_) return size_;
    inode_ = inode;
    const Key key = InodeKey(InodeId(inode));
    if (cursor_.valid() && cursor_.key() < key) cursor_.Next();
    if (!IsAt(key)) cursor_.Seek({key, Key()});
    size_ = IsAt(key) && ParseRecord(key, cursor_.value(), &record_) ? record_.size() : 0;
    return size_;
  }

 private:
  bool IsAt(const Key& key) const { return cursor_.valid() && cursor_.key() == key; }

  Cursor cursor_;
  pb::InodeRecord record_;
  uint64_t inode_ = 0, size_ = 0;
};

// Of a replica or part.
uint64_t PieceLength(const pb::ChunkRecord& chunk, Sizes& sizes) {
  if (IsCoded(chunk)) return RoomOfPart(chunk);
  if (chunk.references() > 0) return HeldBytes(chunk);  // the file in which it began may be gone, or have another size
  const uint64_t file_size = sizes.Of(chunk.inode()), begin = chunk.index() * kChunkSize;
  return file_size > begin ? std::min(file_size - begin, kChunkSize) : 0;
}

}  // namespace

Status ReadChunkTable(leveldb::DB* db, const std::atomic<bool>& stop, const Wishes& wishes, BalanceInput* input,
                      std::vector<ChunkId>* surplus) {
  std::unordered_map<uint32_t, ServerIndex> places;
  for (size_t i = 0; i < input->servers.size(); ++i) places[input->servers[i].id.value] = static_cast<ServerIndex>(i);
  ChunkPass pass(db, &stop);
  Sizes sizes(pass.reader());
  std::vector<ServerIndex> on;
  return pass.Run([&](ChunkId id, const pb::ChunkRecord& record) {
    if (Redundancy::AsRecorded(record).surplus() > 0 && surplus->size() < kMaxSurplus) surplus->push_back(id);
    on.clear();
    for (const pb::ReplicaRecord& replica : PiecesOf(record)) {
      auto place = places.find(replica.server());
      if (place != places.end()) on.push_back(place->second);
    }
    if (on.empty()) return;
    // Without a byte written there is no replica that could be moved for the room it takes.
    const uint64_t length = record.written() ? PieceLength(record, sizes) : 0;
    input->chunks.Add(id, record.written() ? BytesOnDisk(length) : 0, on, wishes.Of(record, length));
  });
}

}  // namespace shoal::meta
