#include "chunkserver/store/scrub.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/log.h"

namespace shoal {
namespace {

constexpr uint32_t kBlocksPerPiece = kMaxIo / kBlockSize;
constexpr int kAttempts = 8;  // others may close the file at once

Result<std::shared_ptr<ReplicaFile>> OpenFile(ReplicaStore& store, const std::shared_ptr<Replica>& replica,
                                              ChunkVersion version) {
  for (int i = 0; i < kAttempts; ++i) {
    TRY(store.Load(replica));
    Result<Replica::File> file = replica->FileFor(ReplicaUse::kScrub, version);
    if (file || file.error().code != ErrorCode::kWouldBlock) return file;
  }
  return Fail(ErrorCode::kOverloaded, "the limit of open files is reached");
}

// Nothing is locked. `in_places`: what is corrupt is a part of it.
std::unexpected<Error> Judge(ReplicaStore& store, const std::shared_ptr<Replica>& replica, Error why, bool in_places) {
  if (IsBadReplica(why.code) && replica->Check(ReplicaUse::kOpen)) {
    if (in_places) {
      store.trust().Judge(replica, why);
    } else {
      store.trust().MarkBad(replica, why);
    }
  }
  if (why.code == ErrorCode::kNotReady) store.trust().ReportDoubt(replica, why);
  return Fail(std::move(why));
}

// What is right in memory is so on the disk when this returns: bytes that only the disk has lost are written again.
// Replica::io is held.
Status RenewDisk(ReplicaStore& store, const Replica& replica, ReplicaFile& file, uint64_t offset, uint64_t length) {
  TRY_ASSIGN(const uint32_t renewed, file.Renew(offset, length));
  if (renewed == 0) return {};
  store.metrics().corrupt_blocks.Add(renewed);
  LogWarning("{}: {} pages were damaged on the disk and right in memory: written again",
             replica.disk.ReplicaPath(replica.chunk, replica.instance), renewed);
  TRY_ASSIGN(const uint32_t left, file.Renew(offset, length));
  if (left == 0) return {};
  return Fail(ErrorCode::kIo, fmt::format("the disk does not keep {} pages that are written again", left));
}

}  // namespace

uint32_t ScrubbedTable::NextPiece(uint32_t offset) const {
  for (; offset < kChunkSize; offset += kMaxIo) {
    auto begin = entries.begin() + offset / kBlockSize;
    if (std::any_of(begin, begin + kBlocksPerPiece, [](uint64_t entry) { return entry != 0; })) break;
  }
  return offset;
}

Result<ScrubbedTable> ScrubTable(ReplicaStore& store, const std::shared_ptr<Replica>& replica, ChunkVersion version) {
  auto file = OpenFile(store, replica, version);
  if (!file) return Fail(std::move(file).error());  // Load has judged it
  ScrubbedTable result;
  Status good;
  bool in_places = false;
  {
    std::shared_lock io(replica->io);  // the table and the write number belong together
    good = store.CheckName(*replica, (*file)->file());
    in_places = good.has_value();
    if (good) good = (*file)->CheckPages();
    auto table = good ? (*file)->ReadTable() : Result<std::vector<uint64_t>>(Fail(good.error()));
    Status renewed = table ? RenewDisk(store, *replica, **file, 0, TablePageOffset(kTablePages)) : Status();
    if (!renewed) table = Fail(std::move(renewed).error());
    if (!table) {
      good = Fail(table.error());
    } else {
      result.entries = std::move(*table);
    }
    const Replica::Position position = replica->position();
    result.applied = position.applied;
    result.numbering = position.numbering;
    result.known = position.known;
    result.in_doubt = (*file)->in_doubt() || replica->suspect();
  }
  if (!good) return Judge(store, replica, std::move(good).error(), in_places);
  result.entries.resize(kBlocksPerChunk);
  result.digest = DigestOfEntries(result.entries);
  return result;
}

Result<uint32_t> ScrubPiece(ReplicaStore& store, const std::shared_ptr<Replica>& replica, ChunkVersion version,
                            uint32_t offset) {
  auto file = OpenFile(store, replica, version);
  if (!file) return Fail(std::move(file).error());
  Result<ReadBlocks> blocks;
  {
    std::shared_lock io(replica->io);
    blocks = (*file)->Read(offset, kMaxIo, ReplicaFile::Wait::kDisk, true);
    if (!blocks && blocks.error().code == ErrorCode::kCorrupt) {
      blocks = (*file)->Read(offset, kMaxIo, ReplicaFile::Wait::kYes, true);
      Status renewed = blocks ? RenewDisk(store, *replica, **file, kDataOffset + offset, kMaxIo) : Status();
      if (!renewed) blocks = Fail(std::move(renewed).error());
    }
  }
  if (!blocks) return Judge(store, replica, std::move(blocks).error(), true);
  auto written = std::ranges::count_if(blocks->checksums, [](uint64_t checksum) { return checksum != 0; });
  return static_cast<uint32_t>(written) * kBlockSize;
}

}  // namespace shoal
