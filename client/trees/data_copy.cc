#include "client/trees/data_copy.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "common/base/checksum.h"
#include "common/base/limits.h"

namespace shoal::trees {

namespace {

bool IsZeros(std::string_view bytes) {
  return bytes.empty() || (bytes[0] == 0 && bytes.substr(1) == bytes.substr(0, bytes.size() - 1));
}

}  // namespace

uint64_t SameUntil(OpenFile& one, OpenFile& other, uint64_t size, const std::atomic<bool>& stop) {
  uint64_t at = 0;
  while (at < size && !stop) {
    const size_t length = std::min<uint64_t>(size - at, kMaxIo);
    const Result<Buffer> here = one.Read(at, length), there = other.Read(at, length);
    if (!here || !there || here->size() != length || here->view() != there->view()) break;
    at += length;
    if (at < size && IsZeros(here->view()))  // the zeros may begin a long hole in both files: skip to the next data
      at = std::min(one.FindData(at, size).value_or(at), other.FindData(at, size).value_or(at));
  }
  return std::min(at, size);
}

Result<uint64_t> DataCopy::Run(uint64_t at, uint64_t size, bool sparse) {
  while (at < size) {
    if (sparse && size - at > kSegment) {  // skip whole segments of a hole, which may be as long as the largest file
      Result<uint64_t> data = from_.FindData(at, size);
      if (!data) return Fail(Said("error reading", from_name_, data.error()));
      if (*data >= size) break;
      at = *data / kSegment * kSegment;
    }
    const uint64_t end = std::min(size, (at / kSegment + 1) * kSegment);
    TRY_ASSIGN(at, CopySegment(at, end, size, sparse));
    if (at < end) return at;
  }
  return size;
}

Result<uint64_t> DataCopy::CopySegment(uint64_t at, uint64_t end, uint64_t size, bool sparse) {
  if (!stop_) {
    Result<std::optional<uint64_t>> copied = from_.CopyTo(to_, at, end - at);
    if (!copied) return Fail(Said("error writing", to_name_, copied.error()));
    if (*copied) {  // the servers made the copy and compared checksums, so it need not be read back
      moved_ += **copied;
      if (Status out = to_.Flush(); !out) return Fail(Said("error writing", to_name_, out.error()));
      return at + **copied;
    }
  }
  std::vector<Piece> pieces;
  while (at < end) {
    if (stop_) break;
    if (sparse) {
      Result<uint64_t> data = from_.FindData(at, size);
      if (!data) return Fail(Said("error reading", from_name_, data.error()));
      at = std::min(*data, end);
      if (at == end) break;
    }
    Result<Buffer> read = from_.Read(at, std::min<uint64_t>(end - at, kMaxIo - at % kMaxIo));
    if (!read) return Fail(Said("error reading", from_name_, read.error()));
    if (read->empty()) break;
    TRY_ASSIGN(const Piece piece, Write(at, *read, sparse));
    if (piece.size > 0) pieces.push_back(piece);
    at += read->size();
    moved_ += read->size();
  }
  // Check `stop_` even after end of file: Ctrl-C also kills the writer of a pipe, which looks like a normal end.
  if (stop_) return Fail(ErrorCode::kCancelled, fmt::format("'{}' is not copied to its end", from_name_.Shown()));
  if (Status out = to_.Flush(); !out) return Fail(Said("error writing", to_name_, out.error()));
  for (const Piece& piece : pieces) {
    if (!verify_) break;
    TRY(Compare(piece));
  }
  return at;
}

// Writes `data` at `offset`, skipping blocks of zeros if `sparse`. Returns the range up to the last byte written, with
// its checksum if the copy is to be verified.
Result<DataCopy::Piece> DataCopy::Write(uint64_t offset, const Buffer& data, bool sparse) {
  const auto is_hole = [&](size_t at) { return sparse && IsZeros(data.view().substr(at, kBlockSize)); };
  size_t written = 0;
  for (size_t begin = 0; begin < data.size(); begin += kBlockSize) {
    if (is_hole(begin)) continue;
    written = begin;
    while (written < data.size() && !is_hole(written)) written = std::min<size_t>(written + kBlockSize, data.size());
    if (Status done = to_.Write(offset + begin, data.Slice(begin, written - begin)); !done)
      return Fail(Said("error writing", to_name_, done.error()));
    begin = written;
  }
  return Piece{offset, written, verify_ ? Checksum(data.view().substr(0, written)) : 0};
}

Status DataCopy::Compare(const Piece& piece) {
  Result<Buffer> back = to_.Read(piece.offset, piece.size);
  if (!back) return Fail(Said("error reading", to_name_, back.error()));
  if (back->size() == piece.size && Checksum(back->view()) == piece.sum) return {};
  return Fail(ErrorCode::kCorrupt,
              fmt::format("the copy of '{}' differs from it in the {} bytes from {} on: it is deleted",
                          from_name_.Shown(), piece.size, piece.offset));
}

}  // namespace shoal::trees
