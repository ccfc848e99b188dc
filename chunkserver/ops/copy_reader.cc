#include "chunkserver/ops/copy_reader.h"

#include <algorithm>

#include "chunkserver/replica/parity.h"

namespace shoal {

Task<Result<CopyReader>> CopyReader::Open(PartSource& source, std::vector<uint32_t> holders,
                                          FunctionRef<bool(std::span<const uint64_t>)> right) {
  Error why{ErrorCode::kUnavailable, "no source is named"};
  for (uint32_t holder : holders) {
    Result<std::vector<uint64_t>> table = co_await source.ReadTable(holder);
    if (table && right(*table))
      co_return CopyReader(source, holders, std::make_shared<const std::vector<uint64_t>>(std::move(*table)));
    why = table ? Error{ErrorCode::kChainFailed, "the source has other checksums than expected"} : table.error();
  }
  co_return Fail(std::move(why));
}

Task<Result<Buffer>> CopyReader::ReadWhole(uint32_t first, uint32_t count, Status* silent) {
  const auto checksums = std::span(*table_).subspan(first, count);
  if (TrimTable(checksums).empty()) co_return Buffer::Zeros(size_t{count} * kBlockSize);
  std::vector<uint32_t> holders = holders_;
  std::ranges::stable_sort(holders, {}, [&](uint32_t holder) { return source_->StandingOf(holder); });
  bool damaged = false;
  for (uint32_t holder : holders) {
    const PartRange range{holder, first, count};
    Result<PartBlocks> read = co_await source_->ReadExactly(range);
    if (read && BlocksMatch(read->data.data(), checksums)) co_return std::move(read->data);
    if (read) source_->NoteWrong(range);
    if (read || PartSource::IsDamage(read.error().code)) {
      damaged = true;
    } else {
      *silent = Fail(std::move(read).error());
    }
  }
  if (damaged) co_return Fail(ErrorCode::kCorrupt);
  co_return Fail(silent->error());
}

Task<Result<StripeBlocks>> CopyReader::ReadHalves(uint32_t first, uint32_t count) {
  CO_TRY_ASSIGN(StripeBlocks blocks, co_await Read(first, count / 2));
  CO_TRY_ASSIGN(const StripeBlocks rest, co_await Read(first + count / 2, count - count / 2));
  const Payload both{blocks.data, rest.data};
  blocks.data = Flatten(both);
  blocks.checksums.insert(blocks.checksums.end(), rest.checksums.begin(), rest.checksums.end());
  blocks.lost.insert(blocks.lost.end(), rest.lost.begin(), rest.lost.end());
  co_return blocks;
}

Task<Result<StripeBlocks>> CopyReader::Read(uint32_t first, uint32_t count) {
  Status silent;
  Result<Buffer> whole = co_await ReadWhole(first, count, &silent);
  if (!whole && whole.error().code == ErrorCode::kCorrupt && count > 1) co_return co_await ReadHalves(first, count);
  if (!whole && !silent) co_return Fail(std::move(silent).error());
  StripeBlocks blocks;
  blocks.data = whole ? std::move(*whole) : Buffer::Zeros(kBlockSize);
  blocks.checksums.assign(table_->begin() + first, table_->begin() + first + count);
  if (!whole) blocks.lost.push_back(first);
  co_return blocks;
}

}  // namespace shoal
