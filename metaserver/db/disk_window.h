// DiskWindow: a file read in large pieces, asked for in small ones.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal::meta {

// Owner: whoever reads a file from its beginning to its end. One thread.
class DiskWindow {
 public:
  // kDisk: what the disk has, whatever is in memory, as far as that can be said (DiskFile::ReadDisk).
  enum class Source { kFile, kDisk };
  DiskWindow(std::unique_ptr<DiskFile> file, Source source) : file_(std::move(file)), source_(source) {}

  // The bytes from `offset` on: `size` of them, or fewer at the end of the file. Good until the next call. An error is
  // of these bytes, and not of others near by.
  Result<std::string_view> Read(uint64_t offset, size_t size);

 private:
  Status Fill(uint64_t begin, uint64_t end);

  const std::unique_ptr<DiskFile> file_;
  const Source source_;
  std::string bytes_;
  uint64_t begin_ = 0;  // of them
};

}  // namespace shoal::meta
