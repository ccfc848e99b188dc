#include "metaserver/balance/snapshot.h"

#include <leveldb/db.h>

#include <algorithm>
#include <memory>

#include "common/base/limits.h"
#include "common/base/test_cap.h"
#include "common/proto/record.pb.h"
#include "metaserver/chunks/part_repair.h"
#include "metaserver/chunks/redundancy.h"
#include "metaserver/db/held_snapshot.h"
#include "metaserver/db/slice.h"
#include "metaserver/db/verified.h"
#include "metaserver/namespace/versions.h"

namespace shoal::meta {
namespace {

// Of a replica file, beside the data: its first pages, and a page of checksums for each 511 blocks
// (chunkserver/replica/layout.h).
constexpr uint64_t kHeadBytes = 16 << 10;
constexpr uint64_t kBlocksPerPage = 511;
constexpr size_t kLookAtStop = 4096;  // chunks between two looks
const size_t kMaxSurplus = TestCap<size_t>(10'000);

uint32_t BytesOnDisk(uint64_t data) {
  uint64_t blocks = (data + kBlockSize - 1) / kBlockSize;
  return static_cast<uint32_t>(kHeadBytes + blocks * kBlockSize + blocks / kBlocksPerPage * kBlockSize);
}

// Sizes of files. Chunks and inodes were mostly made in the same order: the next one wanted is the next one there.
class Sizes {
 public:
  Sizes(leveldb::DB* db, const leveldb::ReadOptions& options) : it_(db->NewIterator(options)) {}
  uint64_t Of(uint64_t inode) {
    if (inode == inode_) return size_;
    inode_ = inode;
    size_ = 0;
    Key key = InodeKey(InodeId(inode));
    leveldb::Slice wanted(key.view().data(), key.view().size());
    if (it_->Valid() && it_->key().compare(wanted) < 0) it_->Next();
    if (!it_->Valid() || it_->key() != wanted) it_->Seek(wanted);
    if (it_->Valid() && it_->key() == wanted &&
        record_.ParseFromArray(it_->value().data(), static_cast<int>(it_->value().size()))) {
      size_ = record_.size();
    }
    return size_;
  }

 private:
  std::unique_ptr<leveldb::Iterator> it_;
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
  const HeldSnapshot snapshot(db);
  const leveldb::ReadOptions options = Verified(snapshot.get(), false);
  Sizes sizes(db, options);
  std::unique_ptr<leveldb::Iterator> it(db->NewIterator(options));
  const Key begin(KeyKind::kChunk), end = begin.PrefixEnd();
  std::vector<ServerIndex> on;
  pb::ChunkRecord record;
  size_t seen = 0;
  for (it->Seek(SliceOf(begin)); it->Valid() && ViewOf(it->key()) < end.view(); it->Next()) {
    if (++seen % kLookAtStop == 0 && stop) return Fail(ErrorCode::kCancelled, "the metaserver is stopping");
    Key key = Key::FromBytes(ViewOf(it->key()));
    if (key.numbers() != 1 || !record.ParseFromArray(it->value().data(), static_cast<int>(it->value().size()))) {
      return Fail(ErrorCode::kCorrupt, "the record of a chunk can't be parsed: run 'shoal meta check'");
    }
    if (Redundancy::AsRecorded(record).surplus() > 0 && surplus->size() < kMaxSurplus)
      surplus->push_back(ChunkId(key.number(0)));
    on.clear();
    for (const pb::ReplicaRecord& replica : PiecesOf(record)) {
      auto place = places.find(replica.server());
      if (place != places.end()) on.push_back(place->second);
    }
    if (on.empty()) continue;
    // Without a byte written there is no replica that could be moved for the room it takes.
    const uint64_t length = record.written() ? PieceLength(record, sizes) : 0;
    input->chunks.Add(ChunkId(key.number(0)), record.written() ? BytesOnDisk(length) : 0, on,
                      wishes.Of(record, length));
  }
  if (!it->status().ok()) return Fail(ErrorCode::kIo, "reading the chunks: " + it->status().ToString());
  return {};
}

}  // namespace shoal::meta
