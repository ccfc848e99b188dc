// CacheDirectory: the directory of a disk cache, and the names in it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::client {

// Its files are named after the cluster, and no others are ever touched. It is reached by a descriptor, so it stays the
// one that was checked. Owner: a BlockStore and its jobs. Any thread; all calls but Unlock may wait for the disk.
// Errors: those of common/os/file_error.h, and kNotFound.
class CacheDirectory {
 public:
  // Creates it if need be, locks it, and gives it mode 0700. Errors: kBusy if it is locked, kNotReady if by a process
  // that has exited, kInvalidArgument if the path won't do for this cluster's cache, and others if the disk fails.
  static Result<std::shared_ptr<CacheDirectory>> Open(const std::string& path, std::string cluster);
  // The descriptor may stay open for long: a job may be stuck.
  void Unlock() const;

  // As Open has found them: the segments, the oldest first, and the bytes of the file system.
  const std::vector<uint64_t>& segments() const { return segments_; }
  uint64_t capacity() const { return capacity_; }
  uint64_t seed() const { return seed_; }  // of the segments' checksums; differs between clusters

  Result<Descriptor> OpenSegment(uint64_t name, int flags) const;
  Status RemoveSegment(uint64_t name) const;
  // kNoSpace: the rest of the file system is left to others.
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
