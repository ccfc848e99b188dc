// DiskWindow: serves small reads of a file from a large read-ahead buffer.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "common/base/result.h"
#include "common/os/files.h"

namespace shoal::meta {

// A read-ahead buffer for reading a file sequentially. One thread.
class DiskWindow {
 public:
  // kFile reads through the page cache. kDisk bypasses it where possible (DiskFile::ReadDisk), to see what is on the
  // disk.
  enum class Source { kFile, kDisk };
  DiskWindow(std::unique_ptr<DiskFile> file, Source source) : file_(std::move(file)), source_(source) {}

  // Returns `size` bytes at `offset`, or fewer at the end of the file. The view is valid until the next call. An I/O
  // error in the read-ahead beyond those bytes does not fail the call.
  Result<std::string_view> Read(uint64_t offset, size_t size);

 private:
  Status Fill(uint64_t begin, uint64_t end);

  const std::unique_ptr<DiskFile> file_;
  const Source source_;
  std::string bytes_;
  uint64_t begin_ = 0;  // the file offset of `bytes_`
};

}  // namespace shoal::meta
