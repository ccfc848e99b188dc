// FlipBit: damage to a real file.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <fstream>
#include <string>

namespace shoal::test {

// Unlike writing a fixed byte, it always changes the file. A second call undoes it. Errors fail the test.
inline void FlipBit(const std::string& path, uint64_t at) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  const int byte = file.seekg(static_cast<std::streamoff>(at)).get();
  file.seekp(static_cast<std::streamoff>(at)).put(static_cast<char>(byte ^ 0x10)).flush();
  ASSERT_TRUE(file.good()) << path << " at " << at;
}

}  // namespace shoal::test
