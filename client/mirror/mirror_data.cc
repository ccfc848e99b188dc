#include "client/mirror/mirror_data.h"

#include <linux/falloc.h>

#include <algorithm>
#include <set>

#include "client/mirror/mirror_damage.h"
#include "common/base/checksum.h"

namespace shoal::api_internal::mirror {
namespace {

constexpr int kPunchHole = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE;
constexpr uint32_t kExtentsAtOnce = 64;
constexpr size_t kChunksAtOnce = 2;   // per file: one is compared while the other is sent
constexpr size_t kPiecesAtOnce = 16;  // concurrent transfers of up to 1 MiB, per chunk

// Returns the indexes of the chunks in which `original` and `copy` may differ. Omits chunks that neither file has
// changed since `baseline`, a pair of earlier versions known to be equal.
Task<Result<std::vector<uint64_t>>> DoubtfulChunks(Round& round, Side& side, const Item& original, InodeId copy,
                                                   Baseline baseline) {
  if (original.size == 0) co_return std::vector<uint64_t>();
  if (!baseline && original.size <= kChunkSize) co_return std::vector<uint64_t>(1);
  CO_TRY_ASSIGN(const ChunkMap here, co_await MapChunks(side, original.inode));
  CO_TRY_ASSIGN(const ChunkMap base_here, co_await MapChunks(side, baseline.original));
  CO_TRY_ASSIGN(const ChunkMap there, co_await MapChunks(round.target, copy));
  CO_TRY_ASSIGN(const ChunkMap base_there, co_await MapChunks(round.target, baseline.copy));
  std::set<uint64_t> all;
  for (const auto& chunk : here.ids) all.insert(chunk.first);
  for (const auto& chunk : there.ids) all.insert(chunk.first);
  std::erase_if(all, [&](uint64_t i) { return here.At(i) == base_here.At(i) && there.At(i) == base_there.At(i); });
  co_return std::vector<uint64_t>(all.begin(), all.end());
}

// An open file and its copy.
struct FilePair {
  struct Blocks {
    uint64_t offset, length;
  };
  Task<Result<std::vector<uint64_t>>> ChecksumsOfOriginal(uint64_t index);
  Task<Status> Compare(uint64_t index);
  Task<Status> Send(uint64_t index);
  Task<Status> SendInTurn(Blocks blocks);
  Task<Status> SendPiece(Blocks blocks);

  Round& round;
  Side& side;
  client::Handle &original, &copy;
  bool same = true;
};

// Returns the block checksums of the original's chunk `index`. Fails at once if the chunk is known to be lost or
// unreachable, since reading it would wait for minutes.
Task<Result<std::vector<uint64_t>>> FilePair::ChecksumsOfOriginal(uint64_t index) {
  CO_TRY(round.GoesOn());
  CO_TRY_ASSIGN(const bool damaged, co_await IsChunkDamaged(side, original.inode(), index));
  if (!damaged) co_return co_await side.Read(original.inode(), [&] { return side.engine.Checksums(original, index); });
  Error error{ErrorCode::kIo, "some of its data is lost, or on servers that are down"};
  side.NoteFailedRead(original.inode(), error);
  co_return Fail(std::move(error));
}

Task<Status> FilePair::Compare(uint64_t index) {
  static const uint64_t zeros = BlockChecksum(Buffer::Zeros(kBlockSize).data(), kBlockSize);
  CO_TRY_ASSIGN(const bool damaged, co_await IsChunkDamaged(round.target, copy.inode(), index));
  same &= !damaged;
  if (!same) co_return Status{};
  CO_TRY_ASSIGN(auto wanted, co_await ChecksumsOfOriginal(index));
  auto found = co_await round.target.engine.Checksums(copy, index);
  if (!found && EndsTreeWork(found.error())) co_return Fail(found.error());
  std::ranges::replace(wanted, zeros, uint64_t{0});
  if (found) std::ranges::replace(*found, zeros, uint64_t{0});
  same &= found && wanted == *found;
  co_return Status{};
}

Task<Status> FilePair::Send(uint64_t index) {
  client::Engine& target = round.target.engine;
  CO_TRY_ASSIGN(const auto wanted, co_await ChecksumsOfOriginal(index));
  auto read = co_await target.Checksums(copy, index);
  if (!read && !EndsTreeWork(read.error())) {  // the chunk cloned from the old version is unreadable: send it anew
    CO_TRY(co_await target.Fallocate(copy, kPunchHole, index * kChunkSize, kChunkSize));
    read.emplace();
  }
  CO_TRY_ASSIGN(auto found, std::move(read));
  found.resize(wanted.size());
  std::vector<Blocks> data, holes;
  for (size_t block = 0; block < wanted.size(); ++block) {
    if (wanted[block] == found[block]) continue;
    const uint64_t at = index * kChunkSize + block * kBlockSize;
    std::vector<Blocks>& runs = wanted[block] != 0 ? data : holes;
    const bool adjoins = !runs.empty() && runs.back().offset + runs.back().length == at;
    if (!adjoins || (wanted[block] != 0 && at % kMaxIo == 0)) runs.push_back({at, 0});
    runs.back().length += kBlockSize;
  }
  for (const Blocks& hole : holes) {
    CO_TRY(round.GoesOn());
    CO_TRY(co_await target.Fallocate(copy, kPunchHole, hole.offset, hole.length));
  }
  co_return co_await round.ForEach(data.size(), kPiecesAtOnce, [&](size_t i) { return SendInTurn(data[i]); });
}

Task<Status> FilePair::SendInTurn(Blocks blocks) {
  co_await round.pieces.Acquire();
  Status sent = round.GoesOn();
  if (sent) sent = co_await SendPiece(blocks);
  round.pieces.Release();
  co_return sent;
}

Task<Status> FilePair::SendPiece(Blocks blocks) {
  CO_TRY_ASSIGN(const Payload bytes, co_await side.Read(original.inode(), [&] {
    return side.engine.Read(original, blocks.offset, blocks.length);
  }));
  for (const Buffer& part : bytes) {
    CO_TRY(co_await round.target.engine.Write(copy, blocks.offset, part));
    blocks.offset += part.size();
    round.work->bytes += part.size();
  }
  co_return Status{};
}

// Clones the chunks of `seed`, a similar file of the target, into `copy`. Does nothing if `copy` is already as long as
// `seed` or `size`, to keep the data that an interrupted mirror round sent.
Task<Status> CloneSeed(Side& target, InodeId seed, client::Opened& copy, uint64_t size) {
  CO_TRY_ASSIGN(client::Opened from, co_await target.Open(seed));
  const uint64_t length = std::min(from.attr.size, (size + kChunkSize - 1) / kChunkSize * kChunkSize);
  Result<uint64_t> cloned = 0;
  if (copy.attr.size < std::min(length, size))
    cloned = co_await target.engine.CloneRange(*from.handle, 0, *copy.handle, 0, length);
  (void)co_await target.Close(from);
  co_return cloned ? Status() : Fail(cloned.error());
}

Task<Status> Resize(Side& target, client::Handle& file, uint64_t size) {
  CO_TRY_ASSIGN(const Item now, co_await target.Stat(file.inode()));
  if (now.size == size) co_return Status{};
  client::AttrChange change;
  change.size = size;
  CO_TRY(co_await target.engine.SetAttr(file.cred(), file.inode(), change, &file));
  co_return Status{};
}

// Punches holes over the copy's damaged chunks, without reading them. They are then sent like any missing data.
Task<Status> DropDamagedChunks(Side& target, client::Handle& copy) {
  if (target.damage.chunks.empty()) co_return Status{};
  CO_TRY_ASSIGN(const ChunkMap chunks, co_await MapChunks(target, copy.inode()));
  for (const auto& [index, id] : chunks.ids) {
    if (!target.damage.chunks.contains(id)) continue;
    CO_TRY(co_await target.engine.Fallocate(copy, kPunchHole, index * kChunkSize, kChunkSize));
  }
  co_return Status{};
}

}  // namespace

Task<Result<ChunkMap>> MapChunks(Side& side, InodeId file) {
  ChunkMap map;
  for (uint64_t index = 0; file;) {
    CO_TRY_ASSIGN(const pb::GetExtentsResponse part, co_await side.Read(file, [&] {
      return side.engine.GetExtents(side.cred, file, index, kExtentsAtOnce);
    }));
    map.size = part.attr().size();
    for (const pb::Extent& extent : part.extents()) {
      if (extent.written() && extent.index() * kChunkSize < map.size) map.ids[extent.index()] = extent.chunk();
    }
    index += kExtentsAtOnce;
    if (index * kChunkSize >= map.size) break;
    if (!part.extents().empty()) continue;
    // No chunks here. A hole may span petabytes, so seek to the next data instead of stepping through it.
    CO_TRY_ASSIGN(client::Opened opened, co_await side.Open(file));
    const auto data = co_await side.Call([&] { return side.engine.SeekData(*opened.handle, index * kChunkSize); });
    (void)co_await side.Close(opened);
    if (!data && data.error().code == ErrorCode::kNoDevice) break;
    if (!data) co_return Fail(data.error());
    index = *data / kChunkSize;
  }
  co_return map;
}

Task<Result<bool>> HaveSameBytes(Round& round, Side& side, const Item& original, InodeId copy, Baseline baseline) {
  CO_TRY_ASSIGN(const auto chunks, co_await DoubtfulChunks(round, side, original, copy, baseline));
  if (chunks.empty()) co_return true;
  CO_TRY_ASSIGN(client::Opened here, co_await side.Open(original.inode));
  Result<client::Opened> there = co_await round.target.Open(copy);
  if (!there) {
    (void)co_await side.Close(here);
    co_return Fail(there.error());
  }
  FilePair pair{round, side, *here.handle, *there->handle};
  const Status compared =
      co_await round.ForEach(chunks.size(), kChunksAtOnce, [&](size_t i) { return pair.Compare(chunks[i]); });
  (void)co_await round.target.Close(*there);
  (void)co_await side.Close(here);
  CO_TRY(compared);
  co_return pair.same;
}

Task<Status> SendBytes(Round& round, const Item& original, client::Opened& copy, InodeId seed, Baseline baseline) {
  if (seed) {
    CO_TRY(co_await CloneSeed(round.target, seed, copy, original.size));
  }
  if (seed || copy.attr.size > 0) {
    CO_TRY(co_await DropDamagedChunks(round.target, *copy.handle));
  }
  // Set the size first, so that a quota refuses the file before its data is sent. Small new files skip that call,
  // unless they need permission to exceed the quota (an overdraft), which resizing gets but writes don't.
  if (seed || copy.attr.size > 0 || original.size > kMaxIo || copy.handle->cred().overdraft) {
    CO_TRY(co_await Resize(round.target, *copy.handle, original.size));
  }
  CO_TRY_ASSIGN(const auto chunks, co_await DoubtfulChunks(round, round.source, original, copy.attr.inode, baseline));
  if (!chunks.empty()) {
    CO_TRY_ASSIGN(client::Opened from, co_await round.source.Open(original.inode));
    FilePair pair{round, round.source, *from.handle, *copy.handle};
    const Status sent =
        co_await round.ForEach(chunks.size(), kChunksAtOnce, [&](size_t i) { return pair.Send(chunks[i]); });
    (void)co_await round.source.Close(from);
    CO_TRY(sent);
  }
  co_return co_await Resize(round.target, *copy.handle, original.size);
}

}  // namespace shoal::api_internal::mirror
