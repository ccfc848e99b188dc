#include "chunkserver/replica/write_intent.h"

#include <algorithm>
#include <cstring>

#include "chunkserver/replica/layout.h"
#include "common/base/checksum.h"

namespace shoal {
namespace {

constexpr char kMagic[] = "SHOALINT";
constexpr uint32_t kIntentFormat = 1;
constexpr size_t kHeaderBytes = 32;
constexpr size_t kEntryBytes = 16;

template <typename T>
T Take(const uint8_t* at) {
  T value;
  std::memcpy(&value, at, sizeof value);
  return value;
}

WriteIntent::Content Decode(const std::vector<uint8_t>& bytes) {
  WriteIntent::Content content;
  if (bytes.size() < kHeaderBytes + 8 || std::memcmp(bytes.data(), kMagic, 8) != 0) return content;
  auto count = Take<uint32_t>(bytes.data() + 12);
  size_t size = kHeaderBytes + uint64_t{count} * kEntryBytes;
  if (Take<uint32_t>(bytes.data() + 8) != kIntentFormat || count > kBlocksPerChunk || bytes.size() < size + 8)
    return content;
  if (Take<uint64_t>(bytes.data() + size) != Checksum(bytes.data(), size)) return content;
  content.chunk = ChunkId{Take<uint64_t>(bytes.data() + 16)};
  content.instance = InstanceId{Take<uint64_t>(bytes.data() + 24)};
  for (uint32_t i = 0; i < count; ++i) {
    const uint8_t* entry = bytes.data() + kHeaderBytes + uint64_t{i} * kEntryBytes;
    content.changes.push_back({Take<uint32_t>(entry), Take<uint64_t>(entry + 8)});
  }
  return content;
}

}  // namespace

Result<std::unique_ptr<WriteIntent>> WriteIntent::Open(Files& files, const std::string& path) {
  auto file = files.Open(path, Files::Mode::kReadWrite);
  if (!file && file.error().code == ErrorCode::kNotFound) {
    file = files.Open(path, Files::Mode::kCreate);
    // Allocate the first slot now, so that replicas can still be overwritten when the disk is full.
    std::vector<uint8_t> zeros(kSlotBytes, 0);
    if (file) {
      TRY((*file)->Write(0, zeros));
    }
  }
  if (!file) return Fail(std::move(file).error());
  std::unique_ptr<WriteIntent> intent(new WriteIntent(std::move(*file)));
  TRY_ASSIGN(uint64_t size, intent->file_->Size());
  for (uint64_t slot = 0; slot < std::clamp<uint64_t>(size / kSlotBytes, 1, kMaxSlots); ++slot) {
    std::vector<uint8_t> bytes(kSlotBytes);
    TRY_ASSIGN(size_t n, intent->file_->Read(slot * kSlotBytes, bytes));
    bytes.resize(n);
    const Content& left = intent->left_behind_.emplace_back(Decode(bytes));
    intent->slots_.push_back({{left.chunk, left.instance}});
  }
  return intent;
}

size_t WriteIntent::TakeSlot(std::pair<ChunkId, InstanceId> replica) {
  MutexLock lock(mutex_);
  for (;;) {
    auto slot = std::ranges::find(slots_, replica, &Use::replica);
    if (slot == slots_.end() || slot->held) slot = std::ranges::find(slots_, false, &Use::held);
    if (slot != slots_.end()) {
      *slot = {replica, true};
      return static_cast<size_t>(slot - slots_.begin());
    }
    if (slots_.size() < kMaxSlots && file_->Write(slots_.size() * kSlotBytes, std::vector<uint8_t>(kSlotBytes))) {
      slots_.emplace_back();
    } else {
      freed_.Wait(lock);
    }
  }
}

void WriteIntent::FreeSlot::operator()(WriteIntent* intent) const {
  const MutexLock lock(intent->mutex_);
  intent->slots_[slot].held = false;
  intent->freed_.NotifyOne();
}

Result<WriteIntent::Hold> WriteIntent::Note(ChunkId chunk, InstanceId instance,
                                            const std::vector<BlockChange>& changes) {
  std::vector<uint8_t> bytes(kHeaderBytes + changes.size() * kEntryBytes + 8);
  // A valid write fits into a slot: its payload covers at most 1,024 blocks, and each of its up to 256 ranges adds at
  // most two partial blocks.
  if (bytes.size() > kSlotBytes) return Fail(ErrorCode::kTooLarge, "a write replaces too many blocks");
  auto put = [&bytes](size_t at, auto value) { std::memcpy(bytes.data() + at, &value, sizeof value); };
  std::memcpy(bytes.data(), kMagic, 8);
  put(8, kIntentFormat);
  put(12, static_cast<uint32_t>(changes.size()));
  put(16, chunk.value);
  put(24, instance.value);
  size_t at = kHeaderBytes;
  for (const BlockChange& change : changes) {
    put(at, change.block);
    put(at + 8, change.checksum);
    at += kEntryBytes;
  }
  put(at, Checksum(bytes.data(), at));
  const size_t slot = TakeSlot({chunk, instance});
  Hold hold(this, {slot});
  TRY(file_->Write(slot * kSlotBytes, bytes));
  return hold;
}

}  // namespace shoal
