// FlipBit: damages a real file for a test.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <fstream>
#include <string>

namespace shoal::test {

// Flips one bit of the byte at offset `at`. Unlike writing a fixed byte, this always changes the file, and a second
// call undoes it. An error fails the test.
inline void FlipBit(const std::string& path, uint64_t at) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  const int byte = file.seekg(static_cast<std::streamoff>(at)).get();
  file.seekp(static_cast<std::streamoff>(at)).put(static_cast<char>(byte ^ 0x10)).flush();
  ASSERT_TRUE(file.good()) << path << " at " << at;
}

}  // namespace shoal::test
