// The methods of Disk that track what can still be written: free bytes, inodes, descriptors, and limits such as quotas
// that statvfs does not show.
#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/disk/disk.h"
#include "chunkserver/disk/disk_error.h"
#include "common/base/log.h"

namespace shoal {
namespace {

// Inodes kept free for the data directory's bookkeeping files, which are replaced at each start.
constexpr uint64_t kReservedInodes = 32;
constexpr uint64_t kProbeBytes = 2 * kMaxIo;
constexpr Duration kHiddenLimitRemembered = 1h;

// Tests for free space by writing kProbeBytes to a temporary file at `path`.
Status ProbeForRoom(Files& files, const std::string& path) {
  (void)files.Unlink(path);  // a killed process may have left the file
  Status written;
  {
    TRY_ASSIGN(const std::unique_ptr<DiskFile> file, files.Open(path, Files::Mode::kCreate));
    written = file->Write(0, std::vector<uint8_t>(kProbeBytes, 1));
  }
  (void)files.Unlink(path);
  return written;
}

}  // namespace

uint64_t Disk::FreeOfCapacity() const {
  if (refusing_) return 0;
  uint64_t used = static_cast<uint64_t>(std::max<int64_t>(0, used_.load()));
  uint64_t free = fs_free_.load();
  if (directory_.capacity == 0) return free;
  return std::min(free, directory_.capacity > used ? directory_.capacity - used : 0);
}

uint64_t Disk::KeptBack(UseReserve use) const {
  // If the operator has limited the directory's capacity, the reserve is at most a sixteenth of that limit.
  const uint64_t reserve = directory_.capacity ? std::min(reserved_bytes_, directory_.capacity / 16) : reserved_bytes_;
  return use == UseReserve::kNone ? reserve : use == UseReserve::kHalf ? reserve / 2 : reserve / 16;
}

Status Disk::CheckSpace(uint64_t bytes, UseReserve use) const {
  if (FreeOfCapacity() >= KeptBack(use) + bytes) return {};
  return Fail(ErrorCode::kNoSpace, fmt::format("the data directory {} is full", path()));
}

Status Disk::CheckNotDrained() const {
  if (!draining() || replicas() > 0) return {};
  return Fail(ErrorCode::kNoSpace, fmt::format("the data directory {} is drained", path()));
}

Status Disk::CheckInodes() const {
  if (free_inodes_ > 0) return {};
  return Fail(ErrorCode::kNoSpace, fmt::format("the data directory {} has no free inodes", path()));
}

Status Disk::CheckInodeFor(const Replica& replica) const {
  return free_inodes_ <= 0 && packs_.Has({replica.chunk, replica.instance}) ? CheckInodes() : Status();
}

// Opens the lock file for writing, as a test. That fails if descriptors have run out, or if an error has made the file
// system read-only, which statvfs does not always report.
void Disk::TryOpening() {
  const auto opened = files_.Open(path() + "/lock", Files::Mode::kReadWrite);
  const bool starved = !opened && opened.error().code == ErrorCode::kOverloaded;
  if (starved_.exchange(starved) != starved && starved)
    LogWarning("{} gets no new data while no file can be opened: {}", path(), opened.error().message);
  if (!opened) Note(opened.error());
}

// Decides whether to accept writes again after one failed for lack of space. If the file system reports free space, a
// quota may be the cause, so a test write must succeed first.
void Disk::Reconsider(const FileSystemSpace& space) {
  const bool explained = space.free_bytes < std::max(kProbeBytes, KeptBack(UseReserve::kNone)) || free_inodes_ <= 0;
  const Status probed = explained ? Status() : OfDisk(ProbeForRoom(files_, path() + "/tmp/probe"));
  if (probed) {
    refusing_ = false;
  } else if (probed.error().code != ErrorCode::kNoSpace) {
    Note(probed.error());
  } else {
    const MutexLock lock(mutex_);
    hidden_limit_until_ = std::chrono::steady_clock::now() + kHiddenLimitRemembered;
  }
}

void Disk::RefreshSpace() {
  auto space = files_.Space(path());
  if (!space) {
    Note(DiskError(space.error()));
    return;
  }
  fs_capacity_ = space->capacity_bytes;
  fs_free_ = space->free_bytes;
  fs_reserved_ = space->reserved_bytes;
  fs_id_ = space->id;
  const bool limited = space->inodes > 0 && space->free_inodes < kCountedInodes;
  free_inodes_ = limited ? static_cast<int64_t>(space->free_inodes - std::min(space->free_inodes, kReservedInodes))
                         : kUnlimitedInodes;
  if (failed()) return;
  TryOpening();
  if (refusing_) Reconsider(*space);
}

uint64_t Disk::Available() const {
  if (failed() || starved_) return 0;
  const uint64_t free = FreeOfCapacity(), kept = KeptBack(UseReserve::kNone);
  const uint64_t bytes = free > kept ? free - kept : 0;
  const auto files = static_cast<uint64_t>(std::max<int64_t>(0, free_inodes_.load()));
  return files > bytes / kChunkSize ? bytes : files * kChunkSize;
}

// Adds to `report` what the disk lacks: inodes, descriptors or quota. Requires mutex_.
void Disk::ReportShortage(pb::DiskReport* report) const {
  const int64_t inodes = std::max<int64_t>(0, free_inodes_.load());
  if (inodes < int64_t{kCountedInodes}) report->set_free_inodes(static_cast<uint64_t>(inodes));
  report->set_out_of_descriptors(starved_);
  report->set_hidden_limit(std::chrono::steady_clock::now() < hidden_limit_until_);
  if (failed()) return;
  if (starved_) {
    report->set_reason("its chunkserver can't open files: raise its limit of open files (LimitNOFILE)");
  } else if (inodes == 0) {
    report->set_reason("its file system has no free inodes");
  } else if (refusing_ && report->hidden_limit()) {
    report->set_reason("its file system has free space, but refuses more data: look at its quotas");
  }
}

}  // namespace shoal
