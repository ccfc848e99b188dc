#include "fuse/fs/pinned_files.h"

#include <fcntl.h>
#include <poll.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// A token bucket: searches may take 20 ms of a processor in a row, and then a hundredth of the time.
constexpr int kTimePerWork = 100;
constexpr Duration kBurst = kTimePerWork * 20ms;
constexpr Duration kLongestWait = 100ms;  // a search may be waiting for a lock that its waiter holds
constexpr Duration kRecheckEvery = 1s;    // while files are kept

SteadyTime Now() { return std::chrono::steady_clock::now(); }

Duration ThreadTime() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

}  // namespace

PinnedFiles::PinnedFiles(MountFs& fs)
    : fs_(fs), table_(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC)), searched_(fs.loop()), tasks_(fs.loop()) {}

bool PinnedFiles::IsDue() {
  pollfd table{.fd = table_.get(), .events = POLLPRI, .revents = 0};
  table_changed_ |= poll(&table, 1, 0) > 0;  // it tells of each change once
  if (stopped_) return false;
  return searching_ ? Now() < awaited_until_ : table_changed_ || Now() >= affordable_at_;
}

Task<void> PinnedFiles::Refresh() {
  if (!IsDue()) co_return;
  BeginSearch();
  bool late = false;
  const auto timer = WakeAfter(fs_.loop(), awaited_until_ - Now(), searched_, &late);
  while (searching_ && !late) co_await searched_.Wait();
}

void PinnedFiles::BeginSearch() {
  if (std::exchange(searching_, true)) return;
  awaited_until_ = Now() + kLongestWait;
  tasks_.Spawn(Search());
}

Task<void> PinnedFiles::Search() {
  do {
    table_changed_ = false;
    const bool complete = Now() >= affordable_at_;
    std::unordered_set<InodeId> found;
    co_await KeepAll(FindBoundFiles, &found);
    if (!complete) continue;
    co_await KeepAll(FindPathDescriptors, &found);
    for (const InodeId file : std::vector(kept_.begin(), kept_.end())) {
      if (!found.contains(file)) Release(file);
    }
  } while (table_changed_ && !stopped_);
  searching_ = false;
  searched_.WakeAll();
  PlanRecheck();
}

Task<void> PinnedFiles::KeepAll(Finder find, std::unordered_set<InodeId>* found) {
  std::vector<FilePin> pins;
  Duration work{};
  co_await fs_.caches().OnThread([&pins, &work, find, this] {
    RunWithoutDescriptors([&] {
      pins = find(fs_.device());
      work = ThreadTime();
    });
  });
  affordable_at_ = std::max(affordable_at_, Now() - kBurst) + work * kTimePerWork;
  for (const FilePin pin : pins) {
    const auto may_go = [&] { return !stopped_ && fs_.nodes().Knows(pin.file) && fs_.IsLive(pin.file); };
    if (!found->insert(pin.file).second || kept_.contains(pin.file) || !may_go()) continue;
    const client::Cred holder = ReadCredOf(pin.holder).value_or(client::Cred());
    const Result<FileHandle*> opened = co_await fs_.KeepOpen(NumberOf(pin.file), pin.file, holder);
    if (!opened) continue;
    kept_.insert(pin.file);
    if (!may_go()) Release(pin.file);
  }
}

void PinnedFiles::PlanRecheck() {
  if (kept_.empty() || stopped_) return;
  recheck_ = fs_.loop().RunAfter(std::max<Duration>(kRecheckEvery, affordable_at_ - Now()), [this] { BeginSearch(); });
}

void PinnedFiles::Inherit(InodeId file, uint64_t number) {
  if (number != NumberOf(file)) return;
  kept_.insert(file);
  PlanRecheck();
}

void PinnedFiles::Release(InodeId file) {
  if (kept_.erase(file) == 0) return;
  if (FileHandle* handle = fs_.FindFile(NumberOf(file))) fs_.RemoveFile(handle);
}

void PinnedFiles::Stop() {
  stopped_ = true;
  recheck_.reset();
}

}  // namespace shoal::fuse
