#include "common/erasure/stripe_reader.h"

#include <fmt/format.h>

#include <list>

#include "common/erasure/row_solver.h"

namespace shoal {

// One read of a range of one data part. It decides which parts to ask, and when. Shared by its caller and its
// outstanding requests.
class StripeReader::RangeRead : public std::enable_shared_from_this<RangeRead> {
 public:
  RangeRead(StripeReader& reader, PartRange wanted)
      : reader_(reader), source_(reader.source_), wanted_(wanted), changed_(reader.loop_) {}
  Task<Result<StripeBlocks>> Run();

 private:
  struct Fetch {
    PartRange range;
    std::unique_ptr<EventLoop::Timer> alarm;
    bool late = false;
    std::optional<Result<PartBlocks>> answer;
  };
  void AskMore();
  bool Needs(uint32_t part, uint32_t row) const;
  Task<void> Ask(std::shared_ptr<RangeRead> self, PartRange range);
  Task<void> TakeAnswers();
  void NoteFailure(PartRange range, const Error& error);
  Result<StripeBlocks> Finish(std::span<const uint64_t> table);

  StripeReader& reader_;  // may dangle once Run has ended
  const std::shared_ptr<PartSource> source_;
  const PartRange wanted_;
  WaitList changed_;
  std::optional<RowSolver> solver_;  // set once the checksum table has arrived
  std::list<PartRange> unasked_;     // ranges not requested yet, the preferred first
  std::list<Fetch> fetches_;         // requests whose answers are not processed yet
  PartSet left_;                     // the chunk's parts that still exist, as far as this read knows
  std::vector<std::pair<PartRange, Error>> unanswered_;
};

Task<Result<StripeBlocks>> StripeReader::RangeRead::Run() {
  for (const uint32_t part : reader_.PartsInOrder(wanted_.part)) {
    unasked_.push_back({part, wanted_.first, wanted_.count});
    left_.set(part);
  }
  if (!reader_.options_.slot->table) AskMore();  // request the data now, in the same round trip as the checksum table
  CO_TRY_ASSIGN(const StripeTable table, co_await reader_.Table());
  solver_.emplace(reader_.stripe_, *table, wanted_);
  while (!solver_->done()) {
    AskMore();
    if (fetches_.empty()) break;
    const bool answered = std::ranges::any_of(fetches_, [](const Fetch& fetch) { return fetch.answer.has_value(); });
    if (answered) co_await TakeAnswers();
    else co_await changed_.Wait();
  }
  co_return Finish(*table);
}

void StripeReader::RangeRead::AskMore() {
  for (auto next = unasked_.begin(); next != unasked_.end();) {
    uint32_t row = next->first;
    while (row < next->end() && !Needs(next->part, row)) ++row;
    if (row == next->end()) {
      ++next;
      continue;
    }
    PartRange range = *next;
    next = unasked_.erase(next);
    // Ask other parts only for the span of unsolved rows. The wanted part is asked for the whole range, so that its
    // answer can become the result without a copy.
    if (solver_ && range.part != wanted_.part) {
      for (; solver_->IsSolved(range.first); --range.count) ++range.first;
      while (solver_->IsSolved(range.end() - 1)) --range.count;
    }
    reader_.tasks_.Spawn(Ask(shared_from_this(), range));
  }
}

bool StripeReader::RangeRead::Needs(uint32_t part, uint32_t row) const {
  const PartSet known = solver_ ? solver_->Known(row) : PartSet();
  if (known[part] || (solver_ && solver_->IsSolved(row))) return false;
  PartSet coming;
  for (const Fetch& fetch : fetches_) {
    if ((!fetch.late || fetch.answer) && fetch.range.first <= row && row < fetch.range.end())
      coming.set(fetch.range.part);
  }
  if (coming[wanted_.part]) return false;
  // Decoding needs the block at `row` from k parts, so ask another part if fewer have arrived or are on their way. Also
  // ask if none is on its way: the k that arrived failed to decode, so one of them is wrong.
  return (known | coming).count() < reader_.stripe_.shape().k || (coming & ~known).none();
}

Task<void> StripeReader::RangeRead::Ask([[maybe_unused]] std::shared_ptr<RangeRead> self, PartRange range) {
  Fetch* fetch = &fetches_.emplace_back();
  fetch->range = range;
  fetch->alarm = reader_.loop_.RunAfter(reader_.options_.timeout, [this, fetch] {
    fetch->late = true;
    source_->NoteLate(fetch->range.part);
    changed_.WakeAll();
  });
  Result<PartBlocks> answer = co_await source_->ReadExactly(range);
  fetch->answer.emplace(std::move(answer));
  fetch->alarm.reset();
  changed_.WakeAll();
}

Task<void> StripeReader::RangeRead::TakeAnswers() {
  std::vector<std::pair<PartRange, PartBlocks>> arrived;
  size_t bytes = 0;
  for (Fetch& fetch : fetches_) {
    if (!fetch.answer) continue;
    Result<PartBlocks>& answer = *fetch.answer;
    if (answer) {
      bytes += answer->data.size();
      arrived.emplace_back(fetch.range, std::move(*answer));
    } else {
      NoteFailure(fetch.range, answer.error());
    }
  }
  fetches_.remove_if([](const Fetch& fetch) { return fetch.answer.has_value(); });
  auto solve = [&] {
    for (auto& [range, blocks] : arrived) solver_->Add(range, std::move(blocks));
    solver_->Solve();
  };
  if (bytes > 0) co_await source_->Compute(bytes, solve);
}

void StripeReader::RangeRead::NoteFailure(PartRange range, const Error& error) {
  if (error.code == ErrorCode::kNoReplica) {
    left_.reset(range.part);
  } else if (!PartSource::IsDamage(error.code)) {
    unanswered_.emplace_back(range, error);
  } else if (range.count > 1) {
    unasked_.push_back(range.Halves().first);
    unasked_.push_back(range.Halves().second);
  }
}

Result<StripeBlocks> StripeReader::RangeRead::Finish(std::span<const uint64_t> table) {
  const Stripe& stripe = reader_.stripe_;
  for (uint32_t part = 1; stripe.HasPart(part); ++part) {
    if (solver_->wrong()[part]) source_->NoteWrong({part, wanted_.first, wanted_.count});
  }
  StripeBlocks blocks;
  blocks.data = solver_->Finish();
  for (uint32_t row = wanted_.first; row < wanted_.end(); ++row) {
    const uint32_t block = stripe.BeginOf(wanted_.part) + row;
    blocks.checksums.push_back(table[block]);
    if (solver_->IsSolved(row)) continue;
    for (const auto& [range, error] : unanswered_) {
      if (row < range.first || row >= range.end() || solver_->Known(row)[range.part]) continue;
      return Fail(error.code, fmt::format("too few parts can be read; part {}: {}", range.part, error.message),
                  error.reason);
    }
    blocks.lost.push_back(block);
  }
  if (blocks.lost.empty()) return blocks;
  if (left_.count() < stripe.shape().k) {
    return Fail(ErrorCode::kCorrupt,
                fmt::format("the chunk needs {} parts, and has only {}", stripe.shape().k, left_.count()));
  }
  if (reader_.options_.accept_lost) return blocks;
  return Fail(ErrorCode::kCorrupt,
              fmt::format("the block at {} is damaged in too many parts", blocks.lost.front() * kBlockSize));
}

StripeReader::StripeReader(EventLoop& loop, TaskGroup& tasks, Stripe stripe, std::shared_ptr<PartSource> source,
                           StripeReadOptions options)
    : loop_(loop), tasks_(tasks), stripe_(stripe), source_(std::move(source)), options_(std::move(options)) {
  if (!options_.slot) options_.slot = std::make_shared<StripeTableSlot>(loop);
}

// Orders healthy parts first. Within each group `wanted` comes first, and data parts come before parity parts, since
// their blocks can be checked against the writer's checksums.
std::vector<uint32_t> StripeReader::PartsInOrder(uint32_t wanted) const {
  const Shape shape = stripe_.shape();
  std::vector<uint32_t> parts;
  for (uint32_t i = 0; i < shape.parts(); ++i) {
    const uint32_t part = 1 + (i < shape.k ? i : shape.k + (i - shape.k + options_.rotation % shape.m) % shape.m);
    if (source_->StandingOf(part) == PartSource::Standing::kGone) continue;
    parts.insert(part == wanted ? parts.begin() : parts.end(), part);
  }
  std::stable_partition(parts.begin(), parts.end(),
                        [this](uint32_t part) { return source_->StandingOf(part) == PartSource::Standing::kGood; });
  return parts;
}

Task<Result<StripeBlocks>> StripeReader::ReadRange(PartRange range) {
  const auto read = std::make_shared<RangeRead>(*this, range);
  co_return co_await read->Run();
}

Task<Result<StripeBlocks>> StripeReader::Read(uint32_t first, uint32_t count) {
  CHECK(count > 0 && count <= kMaxIo / kBlockSize);
  const std::vector<PartRange> ranges = stripe_.RangesOf(first, count);
  if (ranges.size() == 1 && ranges[0].count == count) co_return co_await ReadRange(ranges[0]);

  std::vector<Result<StripeBlocks>> pieces(ranges.size());
  TaskGroup reads(loop_);
  for (size_t i = 0; i < ranges.size(); ++i) reads.Spawn(ReadRange(ranges[i]), &pieces[i]);
  co_await reads.Join();
  StripeBlocks all;
  all.data = Buffer::Zeros(size_t{count} * kBlockSize);
  for (const Result<StripeBlocks>& piece : pieces) {
    if (!piece) co_return Fail(piece.error());
    std::memcpy(all.data.mutable_data() + all.checksums.size() * kBlockSize, piece->data.data(), piece->data.size());
    all.checksums.insert(all.checksums.end(), piece->checksums.begin(), piece->checksums.end());
    all.lost.insert(all.lost.end(), piece->lost.begin(), piece->lost.end());
  }
  all.checksums.resize(count);
  co_return all;
}

}  // namespace shoal
