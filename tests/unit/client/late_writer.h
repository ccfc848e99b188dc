// LateWriter: writes to files at the moment at which somebody else replaces or removes them.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <thread>

#include "client/include/shoal/file_system.h"

namespace shoal::test {

// Opens all files of a directory. Once one has lost its name, it writes to each of the others. Owner: a test.
class LateWriter {
 public:
  LateWriter(FileSystem& fs, const std::string& directory) {
    const auto entries = fs.List(directory);
    for (const ListEntry& entry : entries.value())
      files_.push_back(fs.Open(directory + "/" + entry.name, {.write = true}).value());
    thread_ = std::jthread([this](const std::stop_token& stop) {
      while (!stop.stop_requested() && std::ranges::all_of(files_, HasName))
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
      for (File& file : files_) {
        if (HasName(file) && file.Pwrite("late", 0) && file.Flush() && HasName(file)) written_.push_back(&file);
      }
    });
  }

  // Expects that each file that was written under its name still has that. Returns how many there are.
  size_t ExpectNothingLost() {
    thread_ = {};
    for (const File* file : written_) EXPECT_TRUE(HasName(*file));
    return written_.size();
  }

 private:
  static bool HasName(const File& file) { return file.Stat().value().links > 0; }

  std::vector<File> files_;
  std::vector<const File*> written_;
  std::jthread thread_;
};

}  // namespace shoal::test
