// The ledger, a mount's state that outlives its process, is a memfd divided into segments. The first holds the header;
// each other one holds slots of one size.
#include "fuse/state/ledger.h"

#include <sys/mman.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <cerrno>
#include <cstring>

#include "common/base/log.h"
#include "common/rpc/rpc.h"

namespace shoal::fuse {
namespace {

constexpr size_t kSegmentBytes = 1 << 20;
constexpr off_t kFirstTexts = 256, kSecondTexts = kSegmentBytes / 2;
constexpr uint64_t kLedgerMagic = 0x72656764656c6853;  // "Shledger"
constexpr uint32_t kLedgerVersion = 4;
constexpr std::array kFactTexts = {&MountFacts::mountpoint, &MountFacts::subdir, &MountFacts::device,
                                   &MountFacts::cluster,    &MountFacts::init,   &MountFacts::flags,
                                   &MountFacts::key};

struct LedgerHeader {
  uint64_t magic = 0;  // 0 if records could not be saved, so that the ledger is unusable
  uint32_t version = 0;
  // A mount's state is taken over only within one wire version, so no program needs code for the state of another.
  uint16_t wire_version = 0;
  uint8_t shared = 0, has_top = 0;
  // The offset in the memfd of the mount's saved strings (kFactTexts). It alternates between two places, so that an
  // update is atomic.
  off_t texts = 0;
  std::array<uint64_t, kFactTexts.size()> sizes{};  // the length of each of those strings
};

// Keeps the compiler from reordering stores. That suffices, since a successor reads the memory only after this process
// has stopped.
void KeepOrder() { std::atomic_signal_fence(std::memory_order_seq_cst); }

uint32_t ShiftFor(size_t bytes) { return static_cast<uint32_t>(std::bit_width(bytes - 1)); }

}  // namespace

// The header of a segment, stored in place of its first slot.
struct Ledger::Segment {
  uint32_t shift;
  uint32_t used;  // number of slots handed out so far, not counting this header

  Record::Slot* At(size_t index) {
    return reinterpret_cast<Record::Slot*>(reinterpret_cast<char*>(this) + (index << shift));
  }
  size_t capacity() const { return (kSegmentBytes >> shift) - 1; }
};

Result<MountFacts> ReadFacts(std::span<const Descriptor> fds) {
  const int memory = fds.size() > kLedgerIndex ? fds[kLedgerIndex].get() : -1;
  const auto incomplete = [] { return Fail(ErrorCode::kNotSupported, "the mount's saved state is incomplete"); };
  LedgerHeader header;
  if (pread(memory, &header, sizeof header, 0) != sizeof header || header.magic != kLedgerMagic) return incomplete();
  if (header.version != kLedgerVersion || header.wire_version != kWireVersion) {
    return Fail(ErrorCode::kNotSupported,
                "this version of Shoal can't take over from the mount's: unmount it, and mount it again");
  }
  MountFacts facts;
  facts.shared = header.shared != 0;
  facts.has_top = header.has_top != 0;
  off_t offset = header.texts;
  for (size_t i = 0; i < kFactTexts.size(); ++i) {
    std::string& text = facts.*kFactTexts[i];
    text.resize(std::min<size_t>(header.sizes[i], kSegmentBytes));
    if (pread(memory, text.data(), text.size(), offset) != std::ssize(text)) return incomplete();
    offset += std::ssize(text);
  }
  return facts;
}

void Ledger::WriteFacts(const MountFacts& facts) {
  LedgerHeader header{.magic = kLedgerMagic,
                      .version = kLedgerVersion,
                      .wire_version = kWireVersion,
                      .shared = facts.shared,
                      .has_top = facts.has_top};
  std::string bytes;
  for (size_t i = 0; i < kFactTexts.size(); ++i) {
    header.sizes[i] = (facts.*kFactTexts[i]).size();
    bytes += facts.*kFactTexts[i];
  }
  if (!complete_) return;
  LedgerHeader old;
  header.texts = pread(fd(), &old, sizeof old, 0) > 0 && old.texts == kFirstTexts ? kSecondTexts : kFirstTexts;
  const bool written = pwrite(fd(), bytes.data(), bytes.size(), header.texts) == std::ssize(bytes) &&
                       pwrite(fd(), &header, sizeof header, 0) == sizeof header;
  if (!written) GiveUp();
}

void Ledger::GiveUp() {
  LogWarning("the mount can't save its state ({}), so it can neither be upgraded nor survive a crash",
             std::strerror(errno));
  complete_ = false;
  uint64_t magic = 0;
  if (pread(fd(), &magic, sizeof magic, 0) == 0 || std::exchange(magic, 0) == 0) return;
  CHECK(pwrite(fd(), &magic, sizeof magic, 0) == sizeof magic);
}

Record& Record::operator=(Record&& other) noexcept {
  const Record old(ledger_, std::exchange(slot_, std::exchange(other.slot_, nullptr)));
  ledger_ = other.ledger_;
  return *this;
}

Record::~Record() {
  if (slot_) ledger_->Free(slot_);
}

Result<std::unique_ptr<Ledger>> Ledger::Open(Descriptor memory) {
  auto ledger = std::make_unique<Ledger>(std::move(memory));
  struct stat st;
  if (fstat(ledger->fd(), &st) != 0) return Fail(ErrnoError(errno, "the mount's saved state"));
  for (size_t i = 1; i < static_cast<size_t>(st.st_size) / kSegmentBytes; ++i) {
    Segment* segment = ledger->MapNext();
    if (!segment) return Fail(ErrnoError(errno, "the mount's saved state"));
    TRY(ledger->Scan(segment));
  }
  return ledger;
}

Ledger::~Ledger() {
  for (Segment* segment : segments_) munmap(segment, kSegmentBytes);
}

Ledger::Segment* Ledger::MapNext() {
  const auto offset = static_cast<off_t>((segments_.size() + 1) * kSegmentBytes);
  void* mapped = mmap(nullptr, kSegmentBytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd(), offset);
  return mapped == MAP_FAILED ? nullptr : segments_.emplace_back(static_cast<Segment*>(mapped));
}

Status Ledger::Scan(Segment* segment) {
  const auto damaged = [] { return Fail(ErrorCode::kIo, "the mount's saved state is damaged"); };
  if (segment->used == 0) return {};
  if (segment->shift >= kClasses || segment->used > segment->capacity()) return damaged();
  classes_[segment->shift].newest = segment;
  for (size_t i = 1; i <= segment->used; ++i) {
    Record::Slot* slot = segment->At(i);
    const size_t kind = std::to_underlying(slot->kind);
    if (slot->kind == RecordKind::kFree) classes_[segment->shift].free.push_back(slot);
    else if (kind < kKinds && ShiftFor(sizeof *slot + slot->size) == segment->shift) inherited_[kind].push_back(slot);
    else return damaged();
  }
  return {};
}

std::vector<Record> Ledger::Inherit(RecordKind kind) {
  std::vector<Record> records;
  for (Record::Slot* slot : std::exchange(inherited_[std::to_underlying(kind)], {})) records.push_back({this, slot});
  return records;
}

Record::Slot* Ledger::Allocate(uint32_t shift) {
  auto& [newest, free] = classes_[shift];
  if (!free.empty()) {
    Record::Slot* slot = free.back();
    free.pop_back();
    return slot;
  }
  if (!newest || newest->used == newest->capacity()) {
    newest = ftruncate(fd(), static_cast<off_t>((segments_.size() + 2) * kSegmentBytes)) == 0 ? MapNext() : nullptr;
    if (!newest) return nullptr;
    newest->shift = shift;
    KeepOrder();
  }
  return newest->At(++newest->used);
}

Record Ledger::PutBytes(RecordKind kind, std::string_view body, std::string_view text, size_t room) {
  if (!complete_) return {};
  const size_t size = body.size() + text.size() + room;
  CHECK(size <= kMaxRecord);
  Record record(this, Allocate(ShiftFor(sizeof(Record::Slot) + size)));
  if (!record) {
    GiveUp();
    return {};
  }
  record.slot_->size = static_cast<uint32_t>(size);
  std::ranges::copy(text, std::ranges::copy(body, record.bytes().data()).out);
  KeepOrder();
  record.slot_->kind = kind;
  KeepOrder();
  return record;
}

void Ledger::Free(Record::Slot* slot) {
  slot->kind = RecordKind::kFree;
  KeepOrder();
  classes_[ShiftFor(sizeof *slot + slot->size)].free.push_back(slot);
}

SavedSet::SavedSet(Ledger& ledger, RecordKind kind) : ledger_(ledger), kind_(kind) {
  for (Record& record : ledger.Inherit(kind)) {
    const uint64_t number = record.body<uint64_t>();
    records_[number] = std::move(record);
  }
}

}  // namespace shoal::fuse
