// JournalFile: events in a file that does not grow for ever.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/os/files.h"
#include "common/proto/events.pb.h"

namespace shoal::meta {

// Appends frames (docs/internals/formats.md) to PATH; when that is full it becomes PATH.old, in place of the one
// before. Owner: a track of the Journal; one thread at a time. Errors are logged once and change nothing for the
// caller.
class JournalFile {
 public:
  JournalFile(Files& files, std::string path, uint64_t max_bytes)
      : files_(files), path_(std::move(path)), max_(max_bytes) {}
  // All events that can be read, oldest first. What follows a damaged place of a file is lost, and written over.
  std::vector<std::shared_ptr<const pb::Event>> Load();
  void Append(const std::vector<std::shared_ptr<const pb::Event>>& events);
  void Clear();
  // Whether Load found PATH.old, which may have replaced still older events.
  bool was_rotated() const { return was_rotated_; }

 private:
  // Where the good part ends.
  uint64_t Read(const std::string& path, std::vector<std::shared_ptr<const pb::Event>>* events);
  Status Write(std::string_view bytes);

  Files& files_;
  const std::string path_;
  const uint64_t max_;
  std::unique_ptr<DiskFile> file_;
  uint64_t size_ = 0;
  bool failed_ = false;
  bool was_rotated_ = false;
};

}  // namespace shoal::meta
