// CacheDirectory: the directory of a disk cache, and the names in it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::client {

// The directory of a disk cache. Its files are named after the cluster, and other files are never touched. Access is by
// descriptor, so renaming the path can't substitute an unchecked directory.
// Owner: a BlockStore and its jobs. Any thread may call it; all calls except Unlock may wait for the disk.
// Errors: those of common/os/file_error.h, and kNotFound.
class CacheDirectory {
 public:
  // Creates the directory if needed, locks it, and gives it mode 0700. Errors: kBusy if a live process holds the lock,
  // kNotReady if an exited one does, kInvalidArgument if the path is unsuitable for this cluster's cache, and others if
  // the disk fails.
  static Result<std::shared_ptr<CacheDirectory>> Open(const std::string& path, std::string cluster);
  // Releases the directory's lock. Closing can't be relied on for that: a stuck job may keep the descriptor open.
  void Unlock() const;

  // Return what Open found: the names of the segment files, oldest first, and the file system's size in bytes.
  const std::vector<uint64_t>& segments() const { return segments_; }
  uint64_t capacity() const { return capacity_; }
  // Returns the seed for the checksums of the records in segment files. It differs between clusters.
  uint64_t seed() const { return seed_; }

  Result<Descriptor> OpenSegment(uint64_t name, int flags) const;
  Status RemoveSegment(uint64_t name) const;
  // Returns kNoSpace if less than 1 GiB or 5% of the file system, whichever is smaller, is free for other programs.
  Status CheckRoom() const;

 private:
  Status Claim(const std::string& path);
  Result<std::vector<std::string>> List() const;
  std::string FileName(uint64_t segment) const;

  Descriptor fd_;
  std::string prefix_;
  uint64_t seed_ = 0, capacity_ = 0;
  std::vector<uint64_t> segments_;
};

}  // namespace shoal::client
