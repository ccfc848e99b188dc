#include "fuse/fs/pinned_files.h"

#include <fcntl.h>
#include <poll.h>

#include <algorithm>
#include <ctime>
#include <utility>

#include "fuse/fs/mount_fs.h"
#include "fuse/mounting/mount_table.h"

namespace shoal::fuse {
namespace {

// A token bucket: searches may take 20 ms of a processor in a row, and then a hundredth of the time.
constexpr int kTimePerWork = 100;
constexpr Duration kBurst = kTimePerWork * 20ms;
constexpr Duration kLongestWait = 100ms;  // a search may be waiting for a lock that its waiter holds
constexpr Duration kHolderWatched = 10s;
constexpr Duration kRecheckEvery = 1s;  // while files are kept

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
  const SteadyTime now = Now();
  std::erase_if(holders_, [now](const auto& holder) { return now > holder.second + kHolderWatched; });
  return table_changed_ || now >= affordable_at_ || !holders_.empty();
}

Task<void> PinnedFiles::Refresh() {
  if (stopped_ || (begun_ > ended_ && Now() > begun_at_ + kLongestWait)) co_return;
  if (IsDue()) BeginSearch();
  const uint64_t search = wanted_;
  if (ended_ >= search) co_return;
  bool late = false;
  const auto timer = WakeAfter(fs_.loop(), kLongestWait, searched_, &late);
  while (ended_ < search && !late) co_await searched_.Wait();
}

// A search that has begun may have passed the new pin, so another one follows it.
void PinnedFiles::BeginSearch() {
  const bool idle = ended_ == wanted_;
  wanted_ = begun_ + 1;
  if (idle) tasks_.Spawn(Search());
}

Task<void> PinnedFiles::Search() {
  while (ended_ < wanted_) {
    ++begun_;
    begun_at_ = Now();
    if (!stopped_) co_await SearchOnce();
    ++ended_;
    searched_.WakeAll();
  }
  PlanRecheck();
}

Task<void> PinnedFiles::SearchOnce() {
  const bool complete = Now() >= affordable_at_, of_tables = std::exchange(table_changed_, false) || complete;
  std::unordered_set<InodeId> missed = kept_;
  const std::string& device = fs_.device();
  std::vector<std::string> holders;
  for (const auto& [holder, seen] : holders_) holders.push_back("/proc/" + std::to_string(holder));
  const auto find_bound = [&device] { return FindBoundFiles(device); };
  const auto find_described = [&] { return FindPathDescriptors(device, complete ? Processes() : holders); };
  std::vector<FilePin> pins;
  if (of_tables) pins = co_await KeepAll(find_bound, complete);
  const std::unordered_set<InodeId> before = kept_;
  std::vector<FilePin> described;
  if (complete || !holders.empty()) described = co_await KeepAll(find_described, complete);
  for (const FilePin& pin : described) {
    if (!before.contains(pin.file) && kept_.contains(pin.file)) holders_[pin.holder] = Now();
    pins.push_back(pin);
  }
  if (!complete) co_return;
  for (const FilePin& pin : pins) missed.erase(pin.file);
  for (const InodeId file : missed) Release(file);
}

Task<std::vector<FilePin>> PinnedFiles::KeepAll(std::function<std::vector<FilePin>()> find, bool complete) {
  std::vector<FilePin> pins;
  Duration work{};
  co_await fs_.caches().OnThread([&pins, &work, &find] {
    RunWithoutDescriptors([&] {
      pins = find();
      work = ThreadTime();
    });
  });
  if (complete) affordable_at_ = std::max(affordable_at_, Now() - kBurst) + work * kTimePerWork;
  for (const FilePin& pin : pins) {
    const auto may_go = [&] { return !stopped_ && fs_.nodes().Knows(pin.file) && fs_.IsLive(pin.file); };
    if (kept_.contains(pin.file) || !may_go()) continue;
    std::vector<client::Cred> creds =
        StandInsFor(ReadCredOf(pin.holder).value_or(client::Cred()), pin.owner, pin.group);
    const Result<FileHandle*> opened = co_await fs_.KeepOpen(NumberOf(pin.file), pin.file, std::move(creds));
    if (!opened) continue;
    kept_.insert(pin.file);
    if (!may_go()) Release(pin.file);
  }
  co_return pins;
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
