// The records that the test program `appender` writes, and that appends_test checks.
#pragma once

#include <cstdint>
#include <string>

namespace shoal::test {

// Returns a record of `size` bytes. Its first line has `writer`, `number` and `size`. The rest is filler that can be
// computed from that line, so that a reader can verify it.
inline std::string Record(const std::string& writer, uint64_t number, size_t size) {
  std::string record = writer + " " + std::to_string(number) + " " + std::to_string(size) + "\n";
  while (record.size() < size) {
    const size_t part = std::min<size_t>(size - record.size(), 1000);
    record.append(part, static_cast<char>('a' + (record.size() / 1000 + number) % 26));
  }
  return record;
}

}  // namespace shoal::test
