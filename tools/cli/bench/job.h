// Job: the work of one thread of `shoal bench` in each benchmark (each row of the result table).
#pragma once

#include <atomic>
#include <vector>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "common/os/descriptor.h"

namespace shoal::cli::bench {

// Bytes per read or write: kLargeBytes in the large-transfer benchmarks, kSmallBytes in those of small files and synced
// writes.
inline constexpr size_t kLargeBytes = 1 << 20, kSmallBytes = 4 << 10;

// The stop flag and the operation count that the threads of one benchmark share. Thread-safe.
struct Pace {
  std::atomic<bool> stop{false};
  std::atomic<uint64_t> operations{0};
};

// One benchmark thread's directory, with one large file and many small ones. Each benchmark does at least one
// operation, and continues until Pace::stop is set or it has used up its files or space. Returns the errors of the
// system calls. Owner: the command; one thread at a time.
class Job {
 public:
  static constexpr uint64_t kLeastBytes = 2 * kLargeBytes;
  // Creates the directory `path`. The job's files will use at most `bytes`, which must be at least kLeastBytes.
  static Result<Job> Make(const std::string& path, uint64_t bytes, uint64_t most_files);

  // The benchmarks. Run them in this order, since later ones use the files of earlier ones. Their changes are durable
  // on return, except that CreateSmall's files are durable only after SyncMount.
  Status WriteLarge(Pace& pace);
  Status ReadLarge(Pace& pace);
  Status WriteSynced(Pace& pace);
  Status CreateSmall(Pace& pace);
  Status StatSmall(Pace& pace);
  Status ReadSmall(Pace& pace);
  Status DeleteSmall(Pace& pace);

  Status SyncMount() const;
  // Returns the inode numbers of the job's directory and small files.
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
  // The buffer is page-aligned, so that the kernel sends a transfer of kLargeBytes to the FUSE mount as one request.
  struct alignas(kSmallBytes) Page {
    uint64_t words[kSmallBytes / sizeof(uint64_t)];
  };
  std::vector<Page> buffer_;
  // The size of the large file in 1 MiB blocks, and the number of small files. Both start as upper limits; WriteLarge
  // and CreateSmall replace them with the numbers actually written.
  uint64_t blocks_ = 0, files_ = 0;
  std::vector<InodeId> inodes_;
};

}  // namespace shoal::cli::bench
