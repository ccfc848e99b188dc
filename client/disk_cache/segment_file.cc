#include "client/disk_cache/segment_file.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "common/base/checksum.h"
#include "common/os/file_error.h"
#include "common/os/uncached.h"

namespace shoal::client {
namespace {

struct SegmentHeader {
  std::array<char, 8> magic{'S', 'H', 'O', 'A', 'L', 'C', 'S', '1'};
  uint64_t seed = 0;
  int64_t used_ns = 0;
  uint64_t reserved = 0;
};

struct SegmentRecord {
  uint64_t chunk = 0;
  uint16_t block = 0;  // the first block's number within the chunk
  // The number of blocks. 0 marks a cancelled record or, if `chunk` is 0 too, the end of the records.
  uint16_t count = 0;
  uint16_t place = 0;
  uint16_t check = 0;

  uint16_t Check(uint64_t seed) const {
    return static_cast<uint16_t>(Checksum(this, offsetof(SegmentRecord, check), seed));
  }
  bool IsValid(uint64_t seed) const {
    return count > 0 && check == Check(seed) && block < kChunkSlices * kSliceBlocks &&
           uint32_t{block} % kSliceBlocks + count <= kSliceBlocks && uint32_t{place} + count <= SegmentFile::kMaxBlocks;
  }
};
static_assert(sizeof(SegmentRecord) == SegmentFile::kRecordBytes);

constexpr size_t kDirectFrom = 256 << 10;  // reads of at least this many bytes may bypass the page cache

uint64_t RecordOffset(uint32_t record) { return sizeof(SegmentHeader) + uint64_t{record} * sizeof(SegmentRecord); }
uint64_t PlaceOffset(uint32_t place) {
  return SegmentFile::kMaxBlocks * sizeof(SegmentRecord) + (uint64_t{place} + 1) * kBlockSize;
}

Status WriteSegment(const Descriptor& file, uint64_t offset, const void* from, size_t size) {
  for (size_t done = 0; done < size;) {
    const ssize_t n =
        pwrite(file.get(), static_cast<const char*>(from) + done, size - done, static_cast<off_t>(offset + done));
    if (n < 0 && errno != EINTR) return Fail(FileError(errno, "writing a segment"));
    if (n > 0) done += static_cast<size_t>(n);
  }
  return {};
}

Status ReadSegment(const Descriptor& file, uint64_t offset, void* into, size_t size) {
  for (size_t done = 0; done < size;) {
    const ssize_t n =
        pread(file.get(), static_cast<char*>(into) + done, size - done, static_cast<off_t>(offset + done));
    if (n < 0 && errno != EINTR) return Fail(FileError(errno, "reading a segment"));
    if (n == 0) return Fail(ErrorCode::kCorrupt, "a segment is cut short");
    if (n > 0) done += static_cast<size_t>(n);
  }
  return {};
}

}  // namespace

Status SegmentFile::Create(int64_t used_ns) const {
  TRY(directory->CheckRoom());
  TRY(directory->OpenSegment(name, O_WRONLY | O_CREAT | O_EXCL));
  return SaveUse(used_ns);
}

Status SegmentFile::SaveUse(int64_t used_ns) const {
  TRY_ASSIGN(const Descriptor file, directory->OpenSegment(name, O_WRONLY));
  const SegmentHeader header{.seed = directory->seed(), .used_ns = used_ns};
  return WriteSegment(file, 0, &header, sizeof header);
}

Result<SegmentFile::Contents> SegmentFile::Load() const {
  TRY_ASSIGN(const Descriptor file, directory->OpenSegment(name, O_RDONLY));
  SegmentHeader header;
  TRY(ReadSegment(file, 0, &header, sizeof header));
  struct stat st;
  if (fstat(file.get(), &st) != 0) return Fail(FileError(errno, "reading a segment"));
  if (header.magic != SegmentHeader().magic || header.seed != directory->seed())
    return Fail(ErrorCode::kCorrupt, "a segment is damaged");
  Contents contents{{}, header.used_ns, 0};
  std::array<SegmentRecord, 512> records;
  for (uint32_t number = 0; number < kMaxBlocks; ++number) {
    if (number % records.size() == 0) {
      TRY(ReadSegment(file, RecordOffset(number), records.data(), sizeof records));
    }
    const SegmentRecord& record = records[number % records.size()];
    if (record.chunk == 0) break;
    if (!record.IsValid(header.seed)) continue;
    contents.extents.push_back({ChunkId(record.chunk), 0, static_cast<uint16_t>(number), record.place, record.count,
                                static_cast<uint8_t>(record.block / kSliceBlocks),
                                static_cast<uint8_t>(record.block % kSliceBlocks)});
    contents.bytes += contents.extents.back().bytes();
  }
  // The file system may compress blocks, keep discarded ones, or preallocate. So charge the larger of the extents' size
  // and the space that the file really takes.
  contents.bytes = std::max<uint64_t>(contents.bytes, std::min<int64_t>(st.st_size, st.st_blocks * 512));
  return contents;
}

Status SegmentFile::Append(const CachedExtent& extent, std::span<const uint8_t> blocks) const {
  TRY_ASSIGN(const Descriptor file, directory->OpenSegment(name, O_WRONLY));
  TRY(WriteSegment(file, PlaceOffset(extent.place), blocks.data(), blocks.size()));
  SegmentRecord record{extent.chunk.value, static_cast<uint16_t>(extent.slice_number * kSliceBlocks + extent.first),
                       extent.count, extent.place};
  record.check = record.Check(directory->seed());
  return WriteSegment(file, RecordOffset(extent.record), &record, sizeof record);
}

Status SegmentFile::Discard(const CachedExtent& extent) const {
  TRY_ASSIGN(const Descriptor file, directory->OpenSegment(name, O_WRONLY));
  const SegmentRecord cancelled{.chunk = UINT64_MAX};
  TRY(WriteSegment(file, RecordOffset(extent.record), &cancelled, sizeof cancelled));
  if (fallocate(file.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(PlaceOffset(extent.place)),
                static_cast<off_t>(extent.bytes())) != 0)
    return Fail(ErrorCode::kNotSupported);
  return {};
}

Status SegmentFile::Read(uint32_t place, std::span<uint8_t> into) const {
  TRY_ASSIGN(const Descriptor file, directory->OpenSegment(name, O_RDONLY));
  const uint64_t offset = PlaceOffset(place);
  // Bypass the page cache for large reads, since the kernel caches the mount's pages already. Don't if part of the
  // range is in the page cache: a direct read would wait for its writeback.
  if (into.size() >= kDirectFrom && Residence(file.get(), offset, into.size()) == Cached::kNone &&
      ReadDirect(file.get(), "a segment", offset, into) == into.size())
    return {};
  return ReadSegment(file, offset, into.data(), into.size());
}

}  // namespace shoal::client
