#include "client/sync/loss_check.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/limits.h"
#include "common/base/log.h"

namespace shoal::client {
namespace {

// How often to try to read back and verify a chunk that is being written meanwhile. Then the check fails with kBusy.
constexpr int kCompareRounds = 5;

// Splits the byte ranges at multiples of kMaxIo, so that each can be read with one request. Only ranges that were
// zeroed, rather than written, are long enough to need that.
std::vector<UnstableWrites::Piece> Readable(const std::vector<UnstableWrites::Piece>& pieces) {
  std::vector<UnstableWrites::Piece> cut;
  for (UnstableWrites::Piece piece : pieces) {
    while (piece.end() > (piece.begin / kMaxIo + 1) * kMaxIo) {
      UnstableWrites::Piece first = piece;
      first.length = (piece.begin / kMaxIo + 1) * kMaxIo - piece.begin;
      cut.push_back(first);
      piece.begin += first.length;
      piece.length -= first.length;
    }
    cut.push_back(piece);
  }
  return cut;
}

bool IsKept(const UnstableWrites::Piece& piece, std::span<const uint8_t> bytes) {
  if (piece.zeros) return std::ranges::all_of(bytes, [](uint8_t b) { return b == 0; });
  return BlockChecksum(bytes.data(), bytes.size()) == piece.sum;
}

}  // namespace

Task<Status> LossCheck::CheckFile(StatePtr state, TxnId doubt_txn, bool report) {
  std::vector<ChunkWriterPtr> chunks, old;
  for (const auto& [index, chunk] : state->writers) {
    const UnstableWrites* unstable = chunk->disks.unstable();
    if (unstable) chunks.push_back(chunk);
    if (unstable && unstable->since() < doubt_txn) old.push_back(chunk);
  }
  Status all;
  if (!old.empty()) {
    // Bytes that another client has truncated away are not lost, so learn the file's current size and don't check past
    // it. The size comes with the reply to a request for a chunk's location, which the metaserver allows a writer to
    // make even if the file has been moved meanwhile. A size that the power cut itself has lowered excuses nothing.
    CO_TRY(co_await locator_.Refetch(state, old.front()->index));
    state->writers.ForgetUnstable(std::max(state->size(), state->size_before_loss), UINT64_MAX);
  }
  for (const auto& chunk : old) {
    if (Status kept = co_await CheckChunk(state, chunk, doubt_txn, report); !kept) all = kept;
  }
  for (const auto& chunk : chunks) {
    const UnstableWrites* unstable = chunk->disks.unstable();
    if (unstable && chunk->disks.AllSynced() && unstable->since() >= doubt_txn) chunk->disks.ForgetUnstable();
  }
  if (!chunks.empty()) writer_.Rest(state);
  co_return all;
}

Task<Status> LossCheck::CheckChunk(StatePtr state, ChunkWriterPtr chunk, TxnId doubt_txn, bool report) {
  for (int round = 0; round < kCompareRounds && chunk->disks.unstable(); ++round) {
    Result<LocationPtr> found = co_await locator_.Refetch(state, chunk->index);
    if (!found) co_return Fail(std::move(found).error());
    const uint64_t applied = chunk->disks.applied();
    // Another client has removed the chunk, or nothing is left to check.
    if (!(*found)->chunk || !chunk->disks.unstable()) {
      chunk->disks.ForgetUnstable();
      break;
    }
    std::vector<UnstableWrites::Piece> pieces = Readable(chunk->disks.unstable()->Current());
    Result<bool> kept = co_await AreKept(state, chunk->index, &pieces);
    if (!kept) co_return Fail(std::move(kept).error());
    if (!chunk->disks.unstable()) break;
    const bool same = chunk->disks.applied() == applied;
    if (*kept && same) {
      chunk->disks.unstable()->SetSince(doubt_txn);
      co_return Status{};
    }
    if (!*kept && same && chunk->IsIdle()) {
      if (!report) co_return Fail(ErrorCode::kIo, "a power cut has taken unsynced bytes: write them again");
      Error lost{
          ErrorCode::kIo,
          fmt::format("{}: bytes between offsets {} and {} were not synced yet when all servers that had them "
                      "lost their power, and are gone: write them again",
                      core_.leases.NameOf(state->inode), chunk->index * kChunkSize, (chunk->index + 1) * kChunkSize)};
      LogError("{}", lost.message);
      chunk->disks.ForgetUnstable();
      core_.write_errors.Add();
      state->errors.Add(lost);
      co_return Fail(std::move(lost));
    }
    CO_TRY(co_await writer_.SettleChunk(state, chunk->index));
  }
  if (!chunk->disks.unstable()) co_return Status{};
  co_return Fail(ErrorCode::kBusy, "the file is being written faster than it can be checked");
}

Task<Result<bool>> LossCheck::AreKept(StatePtr state, uint64_t index,
                                      const std::vector<UnstableWrites::Piece>* pieces) {
  for (size_t i = 0; i < pieces->size();) {
    const uint32_t begin = (*pieces)[i].begin;
    size_t stop = i;
    while (stop < pieces->size() && (*pieces)[stop].begin / kMaxIo == begin / kMaxIo) ++stop;
    Result<Payload> read = co_await reader_.ReadPiece(state, index, begin, (*pieces)[stop - 1].end());
    if (!read) co_return Fail(std::move(read).error());
    Buffer bytes = Flatten(*read);
    for (; i < stop; ++i) {
      const UnstableWrites::Piece& piece = (*pieces)[i];
      if (piece.end() - begin > bytes.size()) co_return false;
      if (!IsKept(piece, bytes.bytes().subspan(piece.begin - begin, piece.length))) co_return false;
    }
  }
  co_return true;
}

}  // namespace shoal::client
