// The methods of ReplicaFile that find and repair what a power cut may have damaged, track lost blocks, help to detect
// old copies of the file, and free blocks.
#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/replica/replica_file.h"
#include "chunkserver/replica/table_editor.h"
#include "common/base/checksum.h"
#include "common/cluster/nonzero_end.h"

namespace shoal {

bool ReplicaFile::InDoubt(uint32_t first_block, uint32_t end_block) const {
  if (!in_doubt()) return false;
  std::lock_guard lock(state_mutex_);
  bool dirty = false;
  for (uint32_t r = RegionOf(first_block); r <= RegionOf(end_block - 1); ++r) dirty |= state_.dirty_regions[r];
  return dirty;
}

std::unexpected<Error> ReplicaFile::Mismatch(uint32_t first_block, uint32_t end_block, std::string what) const {
  if (!InDoubt(first_block, end_block)) return Fail(ErrorCode::kCorrupt, what + " does not match its checksum");
  return Fail(ErrorCode::kNotReady, what + " may have been damaged by a power failure, and needs a recovery");
}

Status ReplicaFile::Complete() {
  if (!in_doubt()) return {};
  TRY_ASSIGN(uint64_t size, file_->Size());
  return size < kReplicaFileSize ? file_->Truncate(kReplicaFileSize) : Status();
}

// Checks page `p` of the checksum table after a power cut. Of the blocks in regions that were being written, adds those
// without a checksum to `unwritten`, and those whose data does not match to `doubtful`. If the page itself was torn,
// recomputes the page's own checksum; that is safe because each entry is either its old or its new value.
Status ReplicaFile::MendPage(uint32_t p, std::vector<uint32_t>& doubtful, std::vector<uint32_t>& unwritten) {
  const uint32_t first = p * kEntriesPerPage;
  TablePage page;
  std::span<uint8_t> bytes(reinterpret_cast<uint8_t*>(&page), sizeof page);
  TRY(ReadExactly(*file_, TablePageOffset(p), bytes, Wait::kYes, "checksum table"));
  if (page.Foreign(PlaceOf(p))) {
    return Fail(ErrorCode::kCorrupt, fmt::format("page {} of the checksum table belongs to another replica", p));
  }
  const RegionSet dirty = dirty_regions();
  for (uint32_t block = first; block < FirstBlockAfter(p); ++block) {
    uint64_t entry = page.entries[block - first];
    if (!dirty[RegionOf(block)]) continue;
    if (entry == 0) {
      unwritten.push_back(block);
      continue;
    }
    Page data;
    TRY(ReadData(block * kBlockSize, data, Wait::kYes));
    if (BlockChecksum(data.data(), data.size()) != entry) doubtful.push_back(block);
  }
  // A blank page of the checksum table may never have reached the disk. Remove it from the pages known to be written,
  // so that its blankness is not taken for damage.
  if (page.Blank()) known_pages_.fetch_and(~(1ull << p));
  if (page.Valid(PlaceOf(p))) return {};
  page.Seal(PlaceOf(p));
  seals_[p] = 0;
  TRY(file_->Write(TablePageOffset(p), bytes));
  Edited(1ull << p);
  return {};
}

// Returns the blocks that don't match their checksums, in the regions that were being written at a power cut. Also
// durably zeroes the blocks there that the checksum table shows as free, since the power cut may have undone their hole
// punch. Otherwise a second power cut, during a later write to them, could make their old bytes pass as data.
Result<std::vector<uint32_t>> ReplicaFile::FindDoubtful() {
  TRY(CheckHeader(Wait::kYes));
  std::vector<uint32_t> doubtful, unwritten;
  for (uint32_t p = 0; p < kTablePages; ++p) {
    if (InDoubt(p * kEntriesPerPage, FirstBlockAfter(p))) {
      TRY(MendPage(p, doubtful, unwritten));
    }
  }
  TRY(ClearBlocks(unwritten));
  // Sync even if the file's allocated size is unchanged: a hole within a large file system block frees no space.
  if (!unwritten.empty()) {
    TRY(file_->SyncData());
  }
  return doubtful;
}

// Sets the checksums of `blocks` to match their present data, and returns how many it set. Blocks that are recorded as
// lost or unreadable stay so.
Result<uint32_t> ReplicaFile::Accept(const std::vector<uint32_t>& blocks) {
  std::set<uint32_t> lost;
  {
    std::lock_guard lock(state_mutex_);
    lost = state_.lost;
  }
  TableEditor table(*this);
  uint32_t accepted = 0;
  for (uint32_t block : blocks) {
    TRY_ASSIGN(const uint64_t entry, table.Get(block));
    if (entry == kUnreadable || lost.contains(block)) continue;
    Page data;
    Status read = ReadExactly(*file_, kDataOffset + uint64_t{block} * kBlockSize, data, Wait::kYes, "data");
    if (!read && read.error().code == ErrorCode::kIo) continue;  // leave the block damaged
    TRY(std::move(read));
    TRY(table.Set(block, BlockChecksum(data.data(), data.size())));
    ++accepted;
  }
  TRY(table.Flush());
  Edited(table.effect().table_pages);
  return accepted;
}

Result<uint32_t> ReplicaFile::FindNonzeroEnd() {
  TRY_ASSIGN(const std::vector<uint64_t> table, ReadShortTable());
  const auto last = std::find_if_not(table.rbegin(), table.rend(), IsZeroBlock);
  if (last == table.rend()) return 0;
  const auto block = static_cast<uint32_t>(table.rend() - last - 1);
  Page data;
  return block * kBlockSize + (ReadBlock(block, *last, data) ? static_cast<uint32_t>(NonzeroEnd(data)) : kBlockSize);
}

Status ReplicaFile::KeepLost(const std::vector<uint32_t>& blocks) {
  if (blocks.empty()) return {};
  std::lock_guard lock(state_mutex_);
  state_.lost.insert(blocks.begin(), blocks.end());
  TRY(WriteState());
  return file_->SyncWithTimes();
}

// Call before applying `write`. A block that was good on no replica is listed as lost, and stays listed during its
// first rewrite, because a power cut could leave the damaged content.
// If `write` changes a listed block that already matches its checksum again, this function durably unlists the block. A
// client may have synced that data, and a power cut during `write` must not make it count as lost.
Status ReplicaFile::ForgetLost(const WriteOperation& write) {
  std::vector<uint32_t> listed, good;
  {
    std::lock_guard lock(state_mutex_);
    for (const ChunkRange& range : write.ranges) {
      const uint32_t end = write.kind == WriteOperation::Kind::kTruncate ? kChunkSize : range.offset + range.length;
      for (auto it = state_.lost.lower_bound(range.offset / kBlockSize);
           it != state_.lost.end() && *it * kBlockSize < end; ++it) {
        listed.push_back(*it);
      }
    }
  }
  if (listed.empty()) return {};
  lost_written_ = true;
  TableEditor table(*this);
  for (uint32_t block : listed) {
    TRY_ASSIGN(const uint64_t entry, table.Get(block));
    Page data;
    if (ReadBlock(block, entry, data)) good.push_back(block);
  }
  if (good.empty()) return {};
  TRY(file_->SyncData());
  std::lock_guard lock(state_mutex_);
  for (uint32_t block : good) state_.lost.erase(block);
  TRY(WriteState());
  return file_->SyncData();
}

Status ReplicaFile::Lose(const std::vector<BlockChange>& blocks) {
  TableEditor table(*this);
  std::vector<uint32_t> lost;
  for (const BlockChange& block : blocks) {
    TRY(table.Set(block.block, block.checksum));
    lost.push_back(block.block);
  }
  TRY(KeepLost(lost));
  TRY(Announce(table.regions()));
  unsynced_ = true;
  {
    std::lock_guard lock(state_mutex_);
    written_ |= table.regions();
  }
  TRY(table.Flush());
  Edited(table.effect().table_pages);
  return {};
}

bool ReplicaFile::has_lost() const {
  std::lock_guard lock(state_mutex_);
  return !state_.lost.empty();
}

// ---- Detecting that the file was replaced by an older copy ----

bool ReplicaFile::IsAnnounced(const WriteOperation& write) const {
  const RegionSet dirty = dirty_regions();
  return std::ranges::all_of(write.ranges, [&](const ChunkRange& range) {
    const uint32_t end = write.kind == WriteOperation::Kind::kTruncate ? kChunkSize : range.offset + range.length;
    for (uint32_t region = range.offset / kRegionBytes; region * kRegionBytes < end; ++region) {
      if (!dirty[region]) return false;
    }
    return true;
  });
}

LastWrite ReplicaFile::Trace(const WriteOperation& write, uint64_t number) const {
  const uint32_t page = last_page_.value_or(TablePageOf(write.ranges.front().offset / kBlockSize));
  return {.number = number, .seal = seals_[page], .sequence = sequence(), .page = static_cast<uint8_t>(page)};
}

Result<bool> ReplicaFile::Shows(const LastWrite& write) {
  if (write.seal == 0 || write.page >= kTablePages) return true;
  TablePage page;
  TRY(ReadTablePage(write.page, page, Wait::kYes));
  return page.checksum == write.seal;
}

uint32_t ReplicaFile::sequence() const {
  std::lock_guard lock(state_mutex_);
  return static_cast<uint32_t>(state_.sequence);
}

// ---- Freeing blocks ----

Status ReplicaFile::ClearUnwritten(const std::vector<uint32_t>& blocks) {
  TableEditor table(*this);
  std::vector<uint32_t> unwritten;
  for (uint32_t block : blocks) {
    TRY_ASSIGN(const uint64_t entry, table.Get(block));
    if (entry == 0) unwritten.push_back(block);
  }
  return ClearBlocks(unwritten);
}

Status ReplicaFile::ClearBlocks(const std::vector<uint32_t>& blocks) {
  for (size_t i = 0; i < blocks.size();) {
    uint32_t count = 1;
    while (i + count < blocks.size() && blocks[i + count] == blocks[i] + count) ++count;
    TRY(Free(blocks[i] * kBlockSize, count * kBlockSize));
    i += count;
  }
  return {};
}

// Punches a hole in the data. If the file system has no holes or is full, overwrites non-zero blocks with zeros.
Status ReplicaFile::Free(uint32_t offset, uint32_t length) {
  Status punched = file_->PunchHole(kDataOffset + offset, length);
  if (punched) return {};
  const ErrorCode why = punched.error().code;
  if (why != ErrorCode::kNotSupported && why != ErrorCode::kNoSpace) return Fail(std::move(punched).error());
  const Page zeros{};
  for (uint32_t at = offset; at < offset + length; at += kBlockSize) {
    Page data;
    TRY(ReadData(at, data, Wait::kYes));
    if (IsBlank(data)) continue;
    TRY(file_->Write(kDataOffset + at, zeros));
  }
  return {};
}

}  // namespace shoal
