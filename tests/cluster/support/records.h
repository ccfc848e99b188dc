// What appender writes, and appends_test looks for.
#pragma once

#include <cstdint>
#include <string>

namespace shoal::test {

// A line with its writer, its number and its size, then bytes that follow from these.
inline std::string Record(const std::string& writer, uint64_t number, size_t size) {
  std::string record = writer + " " + std::to_string(number) + " " + std::to_string(size) + "\n";
  while (record.size() < size) {
    const size_t part = std::min<size_t>(size - record.size(), 1000);
    record.append(part, static_cast<char>('a' + (record.size() / 1000 + number) % 26));
  }
  return record;
}

}  // namespace shoal::test
