// How a StripeReader finds the writer's checksum table.
#include "common/base/checksum.h"
#include "common/erasure/stripe_reader.h"

namespace shoal {

// One search for an erasure-coded chunk's table of block checksums. Each parity part ends with a full copy, and each
// data part has the entries for its own blocks. Asks one parity part first, and all other parts if that fails or is
// late. With at most m bad parts, either a parity part or all data parts are good. Shared by its caller and its
// outstanding requests.
class StripeReader::TableSearch : public std::enable_shared_from_this<TableSearch> {
 public:
  explicit TableSearch(const StripeReader& reader)
      : tasks_(reader.tasks_), stripe_(reader.stripe_), source_(reader.source_), changed_(reader.loop_) {}
  Task<Result<StripeTable>> Run(const StripeReader* reader);

 private:
  // A run of entries of the chunk's table of block checksums, as read from one part.
  struct Fragment {
    PartRange from;
    uint32_t first = 0;
    std::vector<uint64_t> entries;
  };
  void Ask(uint32_t part);
  Task<void> FetchTail(std::shared_ptr<TableSearch> self, PartRange range);
  Task<void> FetchOwnTable(std::shared_ptr<TableSearch> self, uint32_t part);
  void TakeTail(PartRange range, const PartBlocks& blocks);
  void NoteFailure(const Error& error);
  StripeTable Assemble() const;
  StripeTable AssembleWith(FunctionRef<bool(uint32_t part)> is_believed) const;

  TaskGroup& tasks_;
  const Stripe stripe_;
  const std::shared_ptr<PartSource> source_;
  WaitList changed_;
  std::vector<Fragment> fragments_;
  size_t running_ = 0;
  bool over_ = false;
  Error failure_{ErrorCode::kCorrupt, "the parts that are left do not have the chunk's checksum table"};
};

Task<Result<StripeTable>> StripeReader::TableSearch::Run(const StripeReader* reader) {
  std::vector<uint32_t> parts = reader->PartsInOrder(0);
  const auto best = std::ranges::find_if(parts, [this](uint32_t part) { return stripe_.IsParity(part); });
  if (best != parts.end() && source_->StandingOf(*best) == PartSource::Standing::kGood) {
    Ask(*best);
    parts.erase(best);
    const auto alarm = reader->loop_.RunAfter(reader->options_.timeout, [this] { changed_.WakeAll(); });
    if (running_ > 0) co_await changed_.Wait();
  }
  StripeTable table = Assemble();
  while (!table && (running_ > 0 || !parts.empty())) {
    if (parts.empty()) co_await changed_.Wait();
    for (const uint32_t part : std::exchange(parts, {})) Ask(part);
    table = Assemble();
  }
  over_ = true;
  if (!table) co_return Fail(failure_);
  for (const Fragment& fragment : fragments_) {
    if (!std::equal(fragment.entries.begin(), fragment.entries.end(), table->begin() + fragment.first))
      source_->NoteWrong(fragment.from);
  }
  co_return table;
}

void StripeReader::TableSearch::Ask(uint32_t part) {
  if (stripe_.IsParity(part)) {
    tasks_.Spawn(FetchTail(shared_from_this(), {part, stripe_.rows(), stripe_.tail_blocks()}));
  } else if (stripe_.LengthOf(part) > 0) {
    tasks_.Spawn(FetchOwnTable(shared_from_this(), part));
  }
}

Task<void> StripeReader::TableSearch::FetchTail(std::shared_ptr<TableSearch> self, PartRange range) {
  ++running_;
  const Result<PartBlocks> read = co_await source_->ReadExactly(range);
  --running_;
  if (over_) co_return;
  if (read) {
    TakeTail(range, *read);
  } else if (PartSource::IsDamage(read.error().code) && range.count > 1) {
    tasks_.Spawn(FetchTail(self, range.Halves().first));
    tasks_.Spawn(FetchTail(self, range.Halves().second));
  } else {
    NoteFailure(read.error());
  }
  changed_.WakeAll();
}

void StripeReader::TableSearch::TakeTail(PartRange range, const PartBlocks& blocks) {
  bool damaged = false;
  for (uint32_t i = 0; i < range.count; ++i) {
    const uint8_t* block = blocks.data.data() + size_t{i} * kBlockSize;
    const bool is_hole = blocks.checksums[i] == 0;
    if (!is_hole && BlockChecksum(block, kBlockSize) != blocks.checksums[i]) {
      damaged = true;
      continue;
    }
    const uint32_t first = (range.first + i - stripe_.rows()) * kTailEntriesPerBlock;
    std::vector<uint64_t> entries(std::min(kTailEntriesPerBlock, stripe_.blocks() - first));
    if (!is_hole) std::memcpy(entries.data(), block, entries.size() * sizeof(uint64_t));
    fragments_.push_back({{range.part, range.first + i, 1}, first, std::move(entries)});
  }
  if (damaged) source_->NoteWrong(range);
}

Task<void> StripeReader::TableSearch::FetchOwnTable([[maybe_unused]] std::shared_ptr<TableSearch> self, uint32_t part) {
  ++running_;
  Result<std::vector<uint64_t>> read = co_await source_->ReadTable(part);
  --running_;
  if (read) {
    read->resize(stripe_.LengthOf(part));
    fragments_.push_back({{part, 0, stripe_.LengthOf(part)}, stripe_.BeginOf(part), std::move(*read)});
  } else {
    NoteFailure(read.error());
  }
  changed_.WakeAll();
}

void StripeReader::TableSearch::NoteFailure(const Error& error) {
  if (!PartSource::IsDamage(error.code) && error.code != ErrorCode::kNoReplica) failure_ = error;
}

StripeTable StripeReader::TableSearch::Assemble() const {
  if (fragments_.empty()) return nullptr;
  for (uint32_t parity = stripe_.shape().k + 1; stripe_.HasPart(parity); ++parity) {
    if (StripeTable table = AssembleWith([parity](uint32_t part) { return part == parity; })) return table;
  }
  return AssembleWith([this](uint32_t part) { return !stripe_.IsParity(part); });
}

// Builds the checksum table from the fragments of the parts that `is_believed` selects; other parts only fill the gaps.
// Returns null if the result does not match the chunk's table digest.
StripeTable StripeReader::TableSearch::AssembleWith(FunctionRef<bool(uint32_t part)> is_believed) const {
  auto table = std::make_shared<std::vector<uint64_t>>(stripe_.blocks());
  for (const bool believed : {false, true}) {
    for (const Fragment& fragment : fragments_) {
      if (is_believed(fragment.from.part) == believed)
        std::ranges::copy(fragment.entries, table->begin() + fragment.first);
    }
  }
  return stripe_.Matches(*table) ? table : nullptr;
}

Task<Result<StripeTable>> StripeReader::Table() {
  StripeTableSlot& slot = *options_.slot;
  if (slot.searching) {
    co_await slot.searched.Wait();
  } else if (!slot.table) {
    slot.searching = true;
    const auto search = std::make_shared<TableSearch>(*this);
    slot.table = co_await search->Run(this);
    slot.searching = false;
    slot.searched.WakeAll();
  }
  co_return slot.table;
}

}  // namespace shoal
