#include "metaserver/balance/snapshot.h"

#include <algorithm>

#include "common/base/limits.h"
#include "common/base/test_cap.h"
#include "common/proto/record.pb.h"
#include "metaserver/db/chunk_pass.h"
#include "metaserver/namespace/versions.h"
#include "metaserver/placement/redundancy.h"
#include "metaserver/registry/order_batches.h"
#include "metaserver/transfers/part_repair.h"

namespace shoal::meta {
namespace {

// A replica file has a page of checksums for each 511 blocks (chunkserver/replica/layout.h).
constexpr uint64_t kBlocksPerPage = 511;
const size_t kMaxSurplus = TestCap<size_t>(10'000);

uint32_t BytesOnDisk(uint64_t data) {
  uint64_t blocks = (data + kBlockSize - 1) / kBlockSize;
  return static_cast<uint32_t>(kReplicaHeadBytes + blocks * kBlockSize + blocks / kBlocksPerPage * kBlockSize);
}

}  // namespace

// Sizes of files. Chunks and inodes were mostly made in the same order: the next one wanted is the next one there.
class StoredChunks::Sizes {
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
  // Of a replica or part.
  uint64_t PieceLength(const pb::ChunkRecord& chunk) {
    if (IsCoded(chunk)) return RoomOfPart(chunk);
    if (chunk.references() > 0) return HeldBytes(chunk);  // its first file may be gone, or have another size
    if (IsWorthBatching(chunk)) return HeldBytes(chunk);  // small: not worth a read of its inode
    const uint64_t file_size = Of(chunk.inode()), begin = chunk.index() * kChunkSize;
    return file_size > begin ? std::min(file_size - begin, kChunkSize) : 0;
  }

 private:
  bool IsAt(const Key& key) const { return cursor_.valid() && cursor_.key() == key; }

  Cursor cursor_;
  pb::InodeRecord record_;
  uint64_t inode_ = 0, size_ = 0;
};

StoredChunks::StoredChunks(leveldb::DB* db, const std::atomic<bool>& stop, const Wishes& wishes,
                           const std::vector<BalanceServer>& servers)
    : db_(db), stop_(stop), wishes_(wishes) {
  for (size_t i = 0; i < servers.size(); ++i) places_[servers[i].id.value] = static_cast<ServerIndex>(i);
}

void StoredChunks::Add(ChunkId id, const pb::ChunkRecord& record, Sizes& sizes, ChunkTable* table) {
  if (Redundancy::AsRecorded(record).surplus() > 0 && surplus_.size() < kMaxSurplus) surplus_.push_back(id);
  on_.clear();
  for (const pb::ReplicaRecord& replica : PiecesOf(record)) {
    auto place = places_.find(replica.server());
    if (place != places_.end()) on_.push_back(place->second);
  }
  if (on_.empty()) return;
  // Without a byte written there is no replica that could be moved for the room it takes.
  const uint64_t length = record.written() ? sizes.PieceLength(record) : 0;
  table->Add(id, record.written() ? BytesOnDisk(length) : 0, on_, wishes_.Of(record, length));
}

Result<ChunkId> StoredChunks::ReadFrom(ChunkId first, size_t most, ChunkTable* table) {
  ChunkPass pass(db_, &stop_, {ChunkKey(first), Key(KeyKind::kChunk).PrefixEnd()});
  Sizes sizes(pass.reader());
  TRY(pass.Run([&](ChunkId id, const pb::ChunkRecord& record) { Add(id, record, sizes, table); }, most));
  return pass.done() ? ChunkId() : ChunkId(pass.left().first.number(0));
}

Result<std::vector<ChunkId>> StoredChunks::ListOn(ServerId server, ChunkId first, size_t most) {
  std::vector<ChunkId> ids;
  Cursor cursor({db_, nullptr, false, &stop_},
                {ByServerKey(server, first), Key(KeyKind::kByServer, server.value).PrefixEnd()});
  for (; cursor.valid() && ids.size() < most; cursor.Next()) {
    if (cursor.key().numbers() == 2) ids.emplace_back(cursor.key().number(1));
  }
  TRY(cursor.status());
  return ids;
}

Status StoredChunks::Read(std::span<const ChunkId> ids, ChunkTable* table) {
  if (ids.empty()) return {};
  const HeldSnapshot snapshot(db_);
  const DbReader reader{db_, snapshot.get(), false, &stop_};
  Sizes sizes(reader);
  RecordCursor<pb::ChunkRecord> chunk(reader, {ChunkKey(ids.front()), Key(KeyKind::kChunk).PrefixEnd()});
  for (const ChunkId id : ids) {
    const Key key = ChunkKey(id);
    chunk.Seek(key);
    if (!chunk.valid()) break;
    if (chunk.key() == key) Add(id, chunk.record(), sizes, table);
  }
  return chunk.status();
}

}  // namespace shoal::meta
