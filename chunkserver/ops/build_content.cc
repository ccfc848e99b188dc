#include "chunkserver/ops/build_content.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "chunkserver/replica/parity.h"

namespace shoal {
namespace {

// How long to wait for a part before decoding its blocks from k other parts. Background reads have low priority at the
// sources' disks, so they get longer.
constexpr Duration kBuildTimeout = 1s, kBackgroundBuildTimeout = 10s;

// Turns an error from reading a source, except kCorrupt, into kChainFailed. Otherwise the requester would blame this
// server instead of the source's.
template <typename T>
Result<T> OfSource(Result<T> result) {
  if (!result && result.error().code != ErrorCode::kCorrupt) result.error().code = ErrorCode::kChainFailed;
  return result;
}

Status CheckSourceExtent(const pb::Extent& source) {
  const auto& holders = source.has_coding() ? source.parts() : source.replicas();
  if (source.chunk() == 0 || source.version() == 0 || holders.empty())
    return Fail(ErrorCode::kInvalidArgument, "the source must name a chunk, a version, and replicas or parts");
  std::optional<Stripe> stripe;
  if (source.has_coding()) {
    TRY_ASSIGN(stripe, Stripe::Of(source.coding()));
  }
  std::set<uint32_t> seen;
  for (const pb::Replica& holder : holders) {
    const bool fits = stripe ? stripe->HasPart(holder.part()) && seen.insert(holder.part()).second : holder.part() == 0;
    if (!fits || holder.instance() == 0)
      return Fail(ErrorCode::kInvalidArgument, "a source has no instance, or a wrong or repeated part number");
  }
  return {};
}

}  // namespace

Status BuildContent::Check(const pb::BuildRequest& request) {
  if (request.chunk() == 0 || request.version() == 0 || request.instance() == 0)
    return Fail(ErrorCode::kInvalidArgument, "the request must name a chunk, version and instance");
  TRY(CheckSourceExtent(request.source()));
  if (request.part() == 0) return {};
  TRY_ASSIGN(const Stripe stripe, Stripe::Of(request.coding()));
  if (!stripe.HasPart(request.part())) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("the code {} has no part {}", stripe.shape().ToString(), request.part()));
  }
  const pb::Coding &from = request.source().coding(), &to = request.coding();
  if (request.source().has_coding() && (from.blocks() != to.blocks() || from.table_digest() != to.table_digest()))
    return Fail(ErrorCode::kInvalidArgument, "the source has other data than the new part is to have");
  return {};
}

BuildContent::BuildContent(EventLoop& loop, TaskGroup& tasks, const pb::BuildRequest& request,
                           std::shared_ptr<BuildSource> source)
    : loop_(loop), request_(request), source_(std::move(source)) {
  if (request.part()) stripe_ = *Stripe::Of(request.coding());
  if (!request.source().has_coding()) return;
  parts_.emplace(loop, tasks, *Stripe::Of(request.source().coding()), source_,
                 StripeReadOptions{.timeout = request.background() ? kBackgroundBuildTimeout : kBuildTimeout,
                                   .accept_lost = request.accept_lost(),
                                   .rotation = static_cast<uint32_t>(request.instance())});
}

// If a source server already has the requested part, sets same_part_ to a reader for it. Does so only if the request
// has the part's digest, since nothing else would show that the source's parity is correct.
Task<void> BuildContent::FindSamePart() {
  if (!parts_ || stripe_ != parts_->stripe() || request_.digest() == 0) co_return;
  if (source_->StandingOf(request_.part()) != PartSource::Standing::kGood) co_return;
  auto recorded = [&](std::span<const uint64_t> table) {
    return DigestOfEntries(table) == request_.digest() && TrimTable(table).size() <= stripe_->LengthOf(request_.part());
  };
  const std::vector<uint32_t> holder(1, request_.part());
  Result<CopyReader> opened = co_await CopyReader::Open(*source_, holder, recorded);
  if (opened) same_part_ = std::move(*opened);
}

Task<Status> BuildContent::Open() {
  co_await FindSamePart();
  if (same_part_) {
    table_ = *same_part_->table();
    co_return Status();
  }
  if (!parts_) {
    auto frozen = [&](std::span<const uint64_t> table) { return !stripe_ || stripe_->Matches(table); };
    Result<CopyReader> opened = co_await CopyReader::Open(*source_, source_->InOrder(request_.instance()), frozen);
    if (!opened) co_return Fail(ErrorCode::kChainFailed, opened.error().message);
    replicas_ = std::move(*opened);
  }
  CO_TRY_ASSIGN(const StripeTable table, co_await ChunkTable());
  table_ = stripe_ ? TableOfPart(*stripe_, request_.part(), *table) : *table;
  table_.resize(kBlocksPerChunk);
  co_return Status();
}

Task<Result<StripeTable>> BuildContent::ChunkTable() {
  if (replicas_) co_return replicas_->table();
  co_return OfSource(co_await parts_->Table());
}

Task<Result<StripeBlocks>> BuildContent::ReadOnce(uint32_t first, uint32_t count) {
  auto read = replicas_ ? replicas_->Read(first, count) : parts_->Read(first, count);
  co_return OfSource(co_await read);
}

Task<Result<StripeBlocks>> BuildContent::ReadChunk(uint32_t first, uint32_t count) {
  CO_TRY_ASSIGN(StripeBlocks blocks, co_await ReadOnce(first, count));
  if (blocks.lost.empty()) co_return blocks;
  if (!request_.accept_lost())
    co_return Fail(ErrorCode::kCorrupt, fmt::format("block {} is damaged on every replica", blocks.lost.front()));
  // Read again before declaring blocks lost, in case they were only corrupted in transit.
  CO_TRY_ASSIGN(StripeBlocks again, co_await ReadOnce(first, count));
  if (!std::ranges::includes(blocks.lost, again.lost))
    co_return Fail(ErrorCode::kChainFailed, "the sources give different blocks each time");
  lost_.insert(again.lost.begin(), again.lost.end());
  co_return again;
}

// Reads `rows` of one data part into `input`. Trailing holes, which may lie beyond the chunk's end, are filled with
// zeros instead of being fetched.
Task<void> BuildContent::ReadInput(PartRange rows, StripeTable table, Result<StripeBlocks>* input) {
  const uint32_t end = stripe_->EndOf(rows.part), first = std::min(end, stripe_->BeginOf(rows.part) + rows.first);
  const size_t count = TrimTable(std::span(*table).subspan(first, std::min(rows.count, end - first))).size();
  if (count > 0) *input = co_await ReadChunk(first, static_cast<uint32_t>(count));
  if (!*input || count == rows.count) co_return;
  Buffer padded = Buffer::Zeros(size_t{rows.count} * kBlockSize);
  std::ranges::copy((*input)->data.bytes(), padded.mutable_data());
  (*input)->data = std::move(padded);
}

Task<Result<Buffer>> BuildContent::Encode(PartRange rows, StripeTable table) {
  std::vector<Result<StripeBlocks>> read(stripe_->shape().k);
  TaskGroup reads(loop_);
  for (uint32_t i = 0; i < read.size(); ++i) reads.Spawn(ReadInput({i + 1, rows.first, rows.count}, table, &read[i]));
  co_await reads.Join();
  std::vector<Buffer> inputs;
  std::set<uint32_t> lost_rows;
  for (Result<StripeBlocks>& input : read) {
    if (!input) co_return Fail(std::move(input).error());
    inputs.push_back(std::move(input->data));
    for (uint32_t block : input->lost) lost_rows.insert(stripe_->RowOf(block));
  }
  Result<PartBlocks> parity;
  auto compute = [&] { parity = MakeParity(*stripe_, rows, *table, inputs, lost_rows); };
  co_await source_->Compute(PayloadSize(inputs), compute);
  if (!parity) co_return Fail(std::move(parity).error());
  for (uint32_t row = rows.first; row < rows.end(); ++row) {
    if (table_[row] == kUnreadable) table_[row] = parity->checksums[row - rows.first];
  }
  unreadable_.merge(lost_rows);
  co_return std::move(parity->data);
}

Task<Result<Buffer>> BuildContent::Derive(uint32_t first, uint32_t count) {
  if (!stripe_ || !stripe_->IsParity(request_.part())) {
    const uint32_t begin = stripe_ ? stripe_->BeginOf(request_.part()) : 0;
    CO_TRY_ASSIGN(StripeBlocks blocks, co_await ReadChunk(begin + first, count));
    for (uint32_t block : blocks.lost) unreadable_.insert(block - begin);
    co_return std::move(blocks.data);
  }
  CO_TRY_ASSIGN(const StripeTable table, co_await ChunkTable());
  const uint32_t end = first + count, tail = std::clamp(stripe_->rows(), first, end);
  Payload made;
  if (first < tail) {
    const PartRange rows{request_.part(), first, tail - first};
    CO_TRY_ASSIGN(Buffer parity, co_await Encode(rows, table));
    made.push_back(std::move(parity));
  }
  if (tail < end)
    made.push_back(TailOf(*table).Slice(size_t{tail - stripe_->rows()} * kBlockSize, size_t{end - tail} * kBlockSize));
  co_return Flatten(made);
}

Task<Result<Buffer>> BuildContent::Make(uint32_t first, uint32_t count) {
  if (!same_part_) co_return co_await Derive(first, count);
  Result<StripeBlocks> copied = co_await same_part_->Read(first, count);
  if (!copied) co_return co_await Derive(first, count);
  const std::vector<uint32_t>& bad = copied->lost;
  for (size_t i = 0; i < bad.size();) {
    uint32_t run = 1;
    while (i + run < bad.size() && bad[i + run] == bad[i] + run) ++run;
    CO_TRY_ASSIGN(const Buffer derived, co_await Derive(bad[i], run));
    std::memcpy(copied->data.mutable_data() + size_t{bad[i] - first} * kBlockSize, derived.data(), derived.size());
    i += run;
  }
  co_return std::move(copied->data);
}

}  // namespace shoal
