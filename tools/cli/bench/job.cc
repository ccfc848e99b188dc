#include "tools/cli/bench/job.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <random>

#include "fuse/ioctl.h"

namespace shoal::cli::bench {
namespace {

constexpr const char* kLargeName = "large";
constexpr int kNewFile = O_WRONLY | O_CREAT | O_EXCL;
constexpr int kUncached = O_RDONLY | O_DIRECT | O_NOATIME;

// Runs `operation` at least once, until it has run `most` times or `pace.stop` is set. Returns how often it ran.
template <typename Operation>
Result<uint64_t> Repeat(Pace& pace, uint64_t most, Operation operation) {
  uint64_t done = 0;
  do {
    TRY(operation(done));
    ++pace.operations;
  } while (++done < most && !pace.stop);
  return done;
}

}  // namespace

Result<Job> Job::Make(const std::string& path, uint64_t bytes, uint64_t most_files) {
  constexpr uint64_t kSmallFileCost = 4 * kSmallBytes;  // disk space per small file, with replica header and checksums
  Job job;
  job.path_ = path;
  job.files_ = std::min(most_files, bytes / 4 / kSmallFileCost);
  job.blocks_ = (bytes - job.files_ * kSmallFileCost) / kLargeBytes;
  job.buffer_.resize(kLargeBytes / sizeof(Page));
  std::mt19937_64 random(std::hash<std::string>()(path));
  for (Page& page : job.buffer_) std::ranges::generate(page.words, std::ref(random));
  TRY(job.Check(mkdir(path.c_str(), 0700) == 0, "mkdir"));
  job.directory_ = Descriptor(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  TRY(job.Check(job.directory_.get() >= 0, "open"));
  TRY(job.NoteInode(job.directory_));
  return job;
}

Status Job::Check(bool done, const char* what) const {
  if (done) return {};
  const int error = errno;
  return Fail(ErrnoError(error, fmt::format("{} in {}", what, path_)));
}

Result<Descriptor> Job::Open(const std::string& name, int flags) const {
  Descriptor file(openat(directory_.get(), name.c_str(), flags | O_NOFOLLOW | O_CLOEXEC, 0600));
  TRY(Check(file.get() >= 0, "open"));
  return file;
}

Status Job::NoteInode(const Descriptor& file) {
  struct statx st {};
  TRY(Check(statx(file.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) == 0, "stat"));
  inodes_.emplace_back(st.stx_ino);
  return {};
}

Status Job::Write(const Descriptor& file, size_t size, uint64_t offset) {
  // Vary each page, so that disks can't deduplicate the writes.
  for (size_t page = 0; page < size / sizeof(Page); ++page) ++buffer_[page].words[0];
  const char* bytes = reinterpret_cast<const char*>(buffer_.data());
  for (size_t done = 0; done < size;) {
    const ssize_t written = pwrite(file.get(), bytes + done, size - done, static_cast<off_t>(offset + done));
    TRY(Check(written > 0, "write"));
    done += written;
  }
  return {};
}

Status Job::Read(const Descriptor& file, size_t size, uint64_t offset) {
  const ssize_t got = pread(file.get(), buffer_.data(), size, static_cast<off_t>(offset));
  TRY(Check(got >= 0, "read"));
  if (static_cast<size_t>(got) == size) return {};
  return Fail(ErrorCode::kIo, fmt::format("read in {}: got {} of {} bytes", path_, got, size));
}

Status Job::WriteLarge(Pace& pace) {
  // O_DIRECT avoids evicting other programs' pages from the cache.
  TRY_ASSIGN(const Descriptor file, Open(kLargeName, kNewFile | O_DIRECT));
  TRY_ASSIGN(blocks_, Repeat(pace, blocks_, [&](uint64_t i) { return Write(file, kLargeBytes, i * kLargeBytes); }));
  return Check(fsync(file.get()) == 0, "fsync");
}

// Reads the large file only once, since a second pass would be served from the chunkservers' caches.
Status Job::ReadLarge(Pace& pace) {
  TRY_ASSIGN(const Descriptor file, Open(kLargeName, kUncached));
  TRY(Repeat(pace, blocks_, [&](uint64_t i) { return Read(file, kLargeBytes, i * kLargeBytes); }));
  return {};
}

Status Job::WriteSynced(Pace& pace) {
  TRY_ASSIGN(const Descriptor file, Open(kLargeName, O_WRONLY));
  const auto overwrite = [&](uint64_t i) -> Status {
    TRY(Write(file, kSmallBytes, i * kSmallBytes % (blocks_ * kLargeBytes)));
    return Check(fdatasync(file.get()) == 0, "fdatasync");
  };
  TRY(Repeat(pace, UINT64_MAX, overwrite));
  return {};
}

Status Job::CreateSmall(Pace& pace) {
  const auto create = [&](uint64_t i) -> Status {
    TRY_ASSIGN(Descriptor file, Open(std::to_string(i), kNewFile));
    TRY(NoteInode(file));
    TRY(Write(file, kSmallBytes, 0));
    return Check(close(file.Release()) == 0, "close");
  };
  TRY_ASSIGN(files_, Repeat(pace, files_, create));
  return {};
}

Status Job::StatSmall(Pace& pace) {
  const auto look = [&](uint64_t i) {
    struct stat st {};
    return Check(fstatat(directory_.get(), std::to_string(i).c_str(), &st, 0) == 0, "stat");
  };
  TRY(Repeat(pace, files_, look));
  return {};
}

Status Job::ReadSmall(Pace& pace) {
  const auto fetch = [&](uint64_t i) -> Status {
    TRY_ASSIGN(const Descriptor file, Open(std::to_string(i), kUncached));
    return Read(file, kSmallBytes, 0);
  };
  TRY(Repeat(pace, files_, fetch));
  return {};
}

Status Job::DeleteSmall(Pace& pace) {
  const auto drop = [&](uint64_t i) {
    return Check(unlinkat(directory_.get(), std::to_string(i).c_str(), 0) == 0, "unlink");
  };
  TRY(Repeat(pace, files_, drop));
  return Check(fsync(directory_.get()) == 0, "fsync");
}

Status Job::SyncMount() const { return Check(ioctl(directory_.get(), fuse::kIoctlSyncAll, 0) == 0, "sync"); }

}  // namespace shoal::cli::bench
