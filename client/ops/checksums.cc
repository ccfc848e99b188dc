// The checksums of a file's blocks, by which files are compared without reading them.
#include <algorithm>
#include <array>

#include "client/ops/engine_impl.h"
#include "common/base/checksum.h"

namespace shoal::client {
namespace {

constexpr size_t kChecksumTableBytes = kChunkSize / kBlockSize * sizeof(uint64_t);

// Returns the checksum of each block of `bytes`, padding the last block with zeros.
std::vector<uint64_t> SumBlocks(const Buffer& bytes) {
  std::vector<uint64_t> sums;
  for (size_t at = 0; at < bytes.size(); at += kBlockSize) {
    std::array<uint8_t, kBlockSize> block{};
    std::memcpy(block.data(), bytes.data() + at, std::min<size_t>(kBlockSize, bytes.size() - at));
    sums.push_back(BlockChecksum(block.data(), block.size()));
  }
  return sums;
}

}  // namespace

Task<Result<std::vector<uint64_t>>> Engine::Checksums(Handle& handle, uint64_t index) {
  static const uint64_t zeros = SumBlocks(Buffer::Zeros(kBlockSize)).front();
  const StatePtr state = handle.state_;
  CO_TRY(co_await impl_->leases.Acquire(state, LeaseMode::kShared));
  if (!state->IsClean()) {
    CO_TRY(co_await impl_->writer.Flush(state));
  }
  if (index >= (state->size() + kChunkSize - 1) / kChunkSize) co_return std::vector<uint64_t>();
  const auto length = static_cast<uint32_t>(std::min(state->size() - index * kChunkSize, kChunkSize));
  const size_t blocks = (length + kBlockSize - 1) / kBlockSize;
  CO_TRY_ASSIGN(const LocationPtr location, co_await impl_->locator.Find(state, index));
  if (!location->chunk || !location->written) co_return std::vector<uint64_t>(blocks);
  // For a short chunk, reading the data is cheaper than fetching the checksum table. But only the table tells a block
  // of zeros from a hole, so fall back to it if there is such a block.
  if (length <= kChecksumTableBytes) {
    CO_TRY_ASSIGN(const Payload all, co_await impl_->reader.ReadPiece(state, index, 0, length));
    std::vector<uint64_t> sums = SumBlocks(Flatten(all));
    if (!std::ranges::count(sums, zeros)) co_return sums;
  }
  CO_TRY_ASSIGN(std::vector<uint64_t> table, co_await impl_->reader.ReadTable(state, index, location, true));
  table.resize(blocks);
  // The stored checksum of a partial last block also covers any bytes that a crashed writer left past the end of the
  // file. So compute that one from the data.
  if (const uint32_t rest = length % kBlockSize; rest != 0 && table.back() != 0) {
    CO_TRY_ASSIGN(const Payload last, co_await impl_->reader.ReadPiece(state, index, length - rest, length));
    table.back() = SumBlocks(Flatten(last)).front();
  }
  co_return table;
}

}  // namespace shoal::client
