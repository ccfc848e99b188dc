// Job: what one thread of `shoal bench` does in each row.
#pragma once

#include <atomic>
#include <vector>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::cli::bench {

inline constexpr size_t kLargeBytes = 1 << 20, kSmallBytes = 4 << 10;  // of one operation

// Shared by the jobs of a row. Any thread.
struct Pace {
  std::atomic<bool> stop{false};
  std::atomic<uint64_t> operations{0};
};

// Has a directory with one large file and many small ones. A row does at least one operation, and goes on until it is
// stopped or out of files or space. Owner: the command; one thread at a time. Errors: those of the system calls.
class Job {
 public:
  static constexpr uint64_t kLeastBytes = 2 * kLargeBytes;
  // Makes the directory. Its files will take at most `bytes`, which is kLeastBytes or more.
  static Result<Job> Make(const std::string& path, uint64_t bytes, uint64_t most_files);

  // The rows, in this order. What they change is durable on return; for CreateSmall, after SyncMount.
  Status WriteLarge(Pace& pace);
  Status ReadLarge(Pace& pace);
  Status WriteSynced(Pace& pace);
  Status CreateSmall(Pace& pace);
  Status StatSmall(Pace& pace);
  Status ReadSmall(Pace& pace);
  Status DeleteSmall(Pace& pace);

  Status SyncMount() const;
  // Of the directory and the small files.
  const std::vector<InodeId>& inodes() const { return inodes_; }

 private:
  Job() = default;
  Status Check(bool done, const char* what) const;
  Result<Descriptor> Open(const std::string& name, int flags) const;
  Status NoteInode(const Descriptor& file);
  Status Write(const Descriptor& file, size_t size, uint64_t offset);
  Status Read(const Descriptor& file, size_t size, uint64_t offset);

  std::string path_;
  Descriptor directory_;
  // Aligned, so that the kernel passes kLargeBytes on in one request.
  struct alignas(kSmallBytes) Page {
    uint64_t words[kSmallBytes / sizeof(uint64_t)];
  };
  std::vector<Page> buffer_;
  uint64_t blocks_ = 0, files_ = 0;  // allowed; once they are written, how many there are
  std::vector<InodeId> inodes_;
};

}  // namespace shoal::cli::bench
