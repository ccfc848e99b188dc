// Mending header, state and table of a replica file. A page that was damaged is written again as it was where that can
// be proven; else its blocks are made unreadable one by one, so that each can be taken from another replica.
#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/replica/replica_file.h"
#include "common/base/checksum.h"

namespace shoal {
namespace {

constexpr size_t kMaxGuesses = 5;  // entries of a page that are not known: 3^5 pages are tried

// An entry that its block does not match: the entry was damaged, the block was, or the block was never written.
struct Guess {
  uint32_t slot;
  uint64_t stored, of_block;
};

// The page as it was sealed: its checksum says which guess is right.
bool FindSealed(TablePage& page, const TablePlace& place, const std::vector<Guess>& guesses) {
  if (guesses.size() > kMaxGuesses) return false;
  uint32_t combinations = 1;
  for (size_t i = 0; i < guesses.size(); ++i) combinations *= 3;
  TablePage attempt = page;
  for (uint32_t n = 0; n < combinations; ++n) {
    uint32_t choices = n;
    for (const Guess& guess : guesses) {
      attempt.entries[guess.slot] = choices % 3 == 0 ? guess.stored : choices % 3 == 1 ? guess.of_block : 0;
      choices /= 3;
    }
    // All entries are right already, and a bit of the seal has flipped?
    const bool only_seal = n == 0 && attempt.Nearly(place);
    if (!only_seal && (attempt.Blank() || !attempt.Valid(place))) continue;
    attempt.Seal(place);
    page = attempt;
    return true;
  }
  return false;
}

}  // namespace

// Of a file that ends inside its table nothing can be said block by block; of one that is in doubt too, what is missing
// could be taken for what was being written. Else the data behind the end is missing, and the table knows of what.
Result<uint32_t> ReplicaFile::Mend(bool all) {
  uint32_t mended = 0;
  TRY_ASSIGN(const uint64_t size, file_->Size());
  if (size < TablePageOffset(kTablePages) || (size < kReplicaFileSize && in_doubt())) {
    return Fail(ErrorCode::kCorrupt, fmt::format("the file is truncated to {} bytes", size));
  }
  TRY_ASSIGN(bool header, MendHeader());
  TRY_ASSIGN(bool state, MendState());
  mended += header + state;
  for (uint32_t p = 0; p < kTablePages; ++p) {
    TRY_ASSIGN(bool page, MendTablePage(p, all, size < kReplicaFileSize));
    mended += page;
  }
  if (size == kReplicaFileSize) return mended;
  TRY(file_->Truncate(kReplicaFileSize));
  unsynced_ = true;
  Edited(0);
  return mended + 1;
}

Result<ReadBlocks> ReplicaFile::ReadUnproven(uint32_t offset, uint32_t length) {
  TRY(CheckHeader(Wait::kYes));
  const Result<std::vector<uint64_t>> entries = ReadTableRange(offset / kBlockSize, length / kBlockSize);
  if (entries && !std::ranges::contains(*entries, kUnreadable))
    return Fail(ErrorCode::kCorrupt, "the blocks have their checksums");
  ReadBlocks blocks{Buffer::Allocate(length), std::vector<uint64_t>(length / kBlockSize, kUnreadable)};
  TRY(ReadData(offset, {blocks.data.mutable_data(), length}, Wait::kYes));
  return blocks;
}

// Behind the end of a file that was cut off there are zeros. The bytes that are there.
Result<size_t> ReplicaFile::ReadWithZeros(uint64_t offset, std::span<uint8_t> into) {
  TRY_ASSIGN(size_t n, file_->Read(offset, into));
  std::fill(into.begin() + static_cast<ptrdiff_t>(n), into.end(), 0);
  return n;
}

// What it must say is known since the file was opened.
Result<bool> ReplicaFile::MendHeader() {
  Page page;
  TRY(ReadPage(0, page, Wait::kYes, "header"));
  auto now = ReplicaHeader::Decode(page);
  if (now && (now->chunk != header_.chunk || now->instance != header_.instance)) {
    return Fail(ErrorCode::kCorrupt, "the header belongs to another replica");
  }
  if (now || now.error().code != ErrorCode::kCorrupt) return false;
  header_.Encode(page);
  TRY(file_->Write(0, page));
  unsynced_ = true;
  Edited(0);
  header_damaged_ = false;
  return true;
}

// The newest is in memory; of the other nothing is ever used again.
Result<bool> ReplicaFile::MendState() {
  std::lock_guard lock(state_mutex_);
  bool mended = false;
  for (uint64_t older : {0, 1}) {
    Page page;
    const uint64_t at = StatePageOffset(state_.sequence + older);
    TRY(ReadPage(at, page, Wait::kYes, "state"));
    if (ReplicaState::Decode(page) || (older && state_.MayBeAlone() && IsBlank(page))) continue;
    if (older) {
      TRY(WriteState());
    } else {
      state_.Encode(page);
      TRY(file_->Write(at, page));
    }
    mended = true;
  }
  unsynced_ = unsynced_ || mended;
  if (mended) header_damaged_ = false;
  return mended;
}

Status ReplicaFile::CheckPages() {
  TRY_ASSIGN(uint64_t size, file_->Size());
  if (size != kReplicaFileSize) {
    return Fail(ErrorCode::kCorrupt, fmt::format("the file has {} bytes, not {}", size, kReplicaFileSize));
  }
  TRY(CheckHeader(Wait::kYes));
  std::lock_guard lock(state_mutex_);
  for (uint64_t older : {0, 1}) {
    Page page;
    TRY(ReadPage(StatePageOffset(state_.sequence + older), page, Wait::kYes, "state"));
    auto state = ReplicaState::Decode(page);
    if (!state && older && state_.MayBeAlone() && IsBlank(page)) continue;
    if (!state) return Fail(ErrorCode::kCorrupt, "a state page does not match its checksum");
    if (older || state->sequence == state_.sequence) continue;
    return Fail(ErrorCode::kCorrupt, "the state page is outdated");
  }
  return {};
}

// The state pages are written beside other calls, under their mutex.
Result<uint32_t> ReplicaFile::Renew(uint64_t offset, uint64_t length) {
  std::lock_guard lock(state_mutex_);
  std::vector<Page> memory(length / sizeof(Page)), disk(memory.size());
  TRY(ReadExactly(*file_, offset, {memory[0].data(), length}, Wait::kYes, "page"));
  Status whole = ReadExactly(*file_, offset, {disk[0].data(), length}, Wait::kDisk, "page");
  if (!whole && whole.error().code != ErrorCode::kIo) return Fail(std::move(whole).error());
  uint32_t renewed = 0;
  for (size_t i = 0; i < memory.size(); ++i) {
    const uint64_t at = offset + i * sizeof(Page);
    const bool read = whole || ReadExactly(*file_, at, disk[i], Wait::kDisk, "page");
    if (read && memory[i] == disk[i]) continue;
    TRY(file_->Write(at, memory[i]));
    ++renewed;
  }
  if (renewed > 0) unsynced_ = true;
  return renewed;
}

// `cut_off`: blocks are missing behind the file's end, and prove nothing.
Result<bool> ReplicaFile::MendTablePage(uint32_t p, bool all, bool cut_off) {
  TablePage page;
  std::span<uint8_t> bytes(reinterpret_cast<uint8_t*>(&page), sizeof page);
  Status read = ReadExactly(*file_, TablePageOffset(p), bytes, Wait::kYes, "checksum table");
  const bool unreadable = !read && read.error().code == ErrorCode::kIo;
  if (!read && !unreadable) return Fail(std::move(read).error());
  if (unreadable) page = {};
  const uint32_t first = p * kEntriesPerPage;
  const bool gone = unreadable || ((known_pages_.load() >> p & 1) && page.Blank());
  // One that a power cut may have torn is mended by FindDoubtful.
  if ((page.Valid(PlaceOf(p)) && !gone) || InDoubt(first, FirstBlockAfter(p))) return false;
  std::vector<Guess> guesses;
  for (uint32_t block = first; block < FirstBlockAfter(p); ++block) {
    uint64_t entry = page.entries[block - first];
    Page data;
    if (entry == 0) continue;
    TRY(ReadWithZeros(kDataOffset + uint64_t{block} * kBlockSize, data));
    uint64_t sum = BlockChecksum(data.data(), data.size());
    if (sum != entry) guesses.push_back({block - first, entry, sum});
  }
  const bool proven = !gone && !cut_off && FindSealed(page, PlaceOf(p), guesses);
  if (!proven) {
    if (!all) return false;
    // Entries that their blocks match are right, if the page is this replica's at all. The others are not known; zero
    // would say that a block was never written.
    const bool foreign = page.Foreign(PlaceOf(p));
    for (uint64_t& entry : page.entries) entry = entry == 0 || foreign ? kUnreadable : entry;
    page.Seal(PlaceOf(p));
  }
  blocks_ = -1;
  seals_[p] = 0;
  TRY(file_->Write(TablePageOffset(p), bytes));
  unsynced_ = true;
  Edited(1ull << p);
  return true;
}

}  // namespace shoal
