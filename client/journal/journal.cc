#include "client/journal/journal.h"

#include <algorithm>
#include <map>

#include "common/base/log.h"

namespace shoal::client {
namespace {

// Returns a size class's cell size: a power of two, as programs' writes usually are, plus 64 bytes for headers.
constexpr size_t CellBytes(size_t size_class) { return size_class == 0 ? 64 : (size_t{32} << size_class) + 64; }

size_t SizeClassOf(size_t bytes) {
  size_t size_class = 0;
  while (CellBytes(size_class) < bytes) ++size_class;
  return size_class;
}

bool IsFull(const Arena::Slab& slab) {
  return slab.free_cells.empty() && (slab.cells + 1) * CellBytes(slab.size_class) > Arena::kSlabBytes;
}

std::unexpected<Error> JournalDamaged() {
  return Fail(ErrorCode::kNotSupported, "the mount's journal is damaged: mount again");
}

}  // namespace

JournalEntry& JournalEntry::operator=(JournalEntry&& other) noexcept {
  if (this == &other) return *this;
  Reset();
  journal_ = other.journal_;
  slab_ = other.slab_;
  cell_ = std::exchange(other.cell_, nullptr);
  return *this;
}

void JournalEntry::Reset() {
  Withdraw();
  if (cell_) journal_->Free(slab_, std::exchange(cell_, nullptr));
}

// ---- opening ----

Result<std::shared_ptr<Journal>> Journal::Open(int fd) {
  TRY_ASSIGN(std::shared_ptr<Arena> arena, Arena::Open(fd));
  auto journal = std::make_shared<Journal>(std::move(arena));
  TRY(journal->Load());
  return journal;
}

Journal::~Journal() {
  for (Inherited& one : inherited_) one.entry.cell_ = nullptr;  // keep unclaimed records for the next process
}

Status Journal::Load() {
  // The slabs that hold no records, keyed by file offset. Those that hold the data of a write record are kept; the rest
  // are freed on return.
  std::map<uint64_t, Buffer> others;
  for (Slab* slab : arena_->All()) {
    if (slab->head->cells == 0) {
      others[slab->position] = arena_->Lend(slab);
    } else {
      TRY(LoadCells(slab));
    }
  }
  for (Inherited& one : inherited_) {
    if (one.entry.kind() != RecordKind::kWrite) continue;
    const WriteRecord& write = one.entry.As<WriteRecord>();
    if (write.position == 0) continue;
    const auto behind = others.upper_bound(write.position);
    if (behind == others.begin()) return JournalDamaged();
    const auto& [start, buffer] = *std::prev(behind);
    if (write.size > buffer.size() || write.position - start > buffer.size() - write.size) return JournalDamaged();
    one.bytes = buffer.Slice(write.position - start, write.size);
  }
  std::ranges::sort(inherited_, {},
                    [](const Inherited& one) { return std::pair(one.entry.kind(), one.entry.cell_->order); });
  return {};
}

Status Journal::LoadCells(Slab* slab) {
  const uint64_t bytes = slab->head->cell_bytes;
  if (bytes > CellBytes(kSizes - 1)) return JournalDamaged();
  slab->size_class = SizeClassOf(bytes);
  slab->cells = slab->head->cells;
  if (bytes != CellBytes(slab->size_class) || slab->cells > Arena::kSlabBytes / bytes) return JournalDamaged();
  for (uint8_t* at = slab->bytes; at < slab->bytes + slab->cells * bytes; at += bytes) {
    auto* cell = reinterpret_cast<Cell*>(at);
    if (sizeof(Cell) + (cell->label >> 32) > bytes) return JournalDamaged();
    if (cell->label == 0) {
      slab->free_cells.push_back(at);
      continue;
    }
    order_ = std::max(order_, cell->order);
    inherited_.push_back({JournalEntry(this, slab, cell), Buffer()});
  }
  if (!IsFull(*slab)) with_room_[slab->size_class].push_back(slab);
  return {};
}

// ---- records ----

Buffer Journal::NewBuffer() {
  Slab* slab = arena_->Take(true);
  return slab ? arena_->Lend(slab) : Buffer::Allocate(Arena::kSlabBytes);
}

size_t* Journal::TouchedBytes(const uint8_t* buffer) {
  Slab* slab = arena_->SlabAt(buffer);
  return slab ? &slab->touched : nullptr;
}

JournalEntry Journal::AddParts(RecordKind kind, const std::array<std::string_view, 3>& parts, size_t room) {
  size_t size = room;
  for (const std::string_view part : parts) size += part.size();
  JournalEntry entry = Allocate(sizeof(Cell) + size);
  if (!entry) {
    if (head().missing == 0) LogWarning("the journal has no room for {} bytes: a crash now would end the mount", size);
    StoreWord(head().missing, head().missing + 1);
    entry = JournalEntry(this, nullptr, static_cast<Cell*>(operator new(sizeof(Cell) + size)));
  }
  auto* to = reinterpret_cast<char*>(entry.cell_ + 1);
  for (const std::string_view part : parts) to += part.copy(to, part.size());
  entry.cell_->order = ++order_;
  StoreWord(entry.cell_->label, size << 32 | static_cast<uint32_t>(kind));
  return entry;
}

JournalEntry Journal::Allocate(size_t bytes) {
  const size_t size_class = SizeClassOf(bytes);
  if (size_class >= kSizes) return {};
  std::vector<Slab*>& slabs = with_room_[size_class];
  if (slabs.empty()) {
    Slab* fresh = arena_->Take(bytes > kBlockSize);  // large records are writes, which will soon fill the whole slab
    if (!fresh) return {};
    fresh->size_class = size_class;
    StoreWord(fresh->head->cell_bytes, CellBytes(size_class));
    slabs.push_back(fresh);
  }
  Slab* slab = slabs.back();
  Cell* cell = nullptr;
  if (slab->free_cells.empty()) {
    cell = reinterpret_cast<Cell*>(slab->bytes + slab->cells * CellBytes(size_class));
    StoreWord(cell->label, 0);
    StoreWord(slab->head->cells, ++slab->cells);
  } else {
    cell = reinterpret_cast<Cell*>(slab->free_cells.back());
    slab->free_cells.pop_back();
  }
  slab->idle = 0;
  if (IsFull(*slab)) slabs.pop_back();
  return {this, slab, cell};
}

void Journal::Free(Slab* slab, Cell* cell) {
  if (!slab) {
    operator delete(cell);
    return StoreWord(head().missing, head().missing - 1);
  }
  if (IsFull(*slab)) with_room_[slab->size_class].push_back(slab);
  slab->free_cells.push_back(reinterpret_cast<uint8_t*>(cell));
}

// Frees the slabs that hold no records. For each record size, the slab that would be used next is kept until it has
// been idle for kIdleTicks; otherwise each burst of records would page-fault a new slab in.
void Journal::Tick() {
  for (std::vector<Slab*>& slabs : with_room_) {
    const Slab* next = slabs.empty() ? nullptr : slabs.back();
    std::erase_if(slabs, [&](Slab* slab) {
      if (slab->free_cells.size() < slab->cells || (slab == next && ++slab->idle < Arena::kIdleTicks)) return false;
      slab->cells = 0;
      slab->free_cells = std::vector<uint8_t*>();
      StoreWord(slab->head->cells, 0);
      arena_->Give(slab);
      return true;
    });
  }
  arena_->Tick();
}

}  // namespace shoal::client
