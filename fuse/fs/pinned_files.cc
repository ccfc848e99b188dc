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
constexpr Duration kLongestWait = 1s;  // a search may be waiting for a lock that its waiter holds
constexpr Duration kHolderWatched = 10s;
constexpr Duration kPinFollows = 10ms;   // after the lookup of its file
constexpr size_t kMaxAwaitedOpens = 16;  // each keeps one of the workers that drop the pages of lost leases
constexpr Duration kRecheckEvery = 1s;   // while files are kept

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

Task<void> PinnedFiles::Refresh() { return AwaitSearch(true); }

Task<void> PinnedFiles::AwaitKept(InodeId file) {
  co_await AwaitSearch(false);
  while (opening_.contains(file) && opening_.size() <= kMaxAwaitedOpens && !opens_hang_ && !stopped_)
    co_await searched_.Wait();
}

Task<void> PinnedFiles::AwaitSearch(bool with_opens) {
  if (stopped_ || (begun_ > ended_ && Now() > begun_at_ + kLongestWait)) co_return;
  if (IsDue()) BeginSearch();
  const uint64_t search = wanted_;
  const auto is_over = [&] { return ended_ >= search && (!with_opens || opening_.empty() || opens_hang_); };
  if (is_over()) co_return;
  bool late = false;
  const auto timer = WakeAfter(fs_.loop(), kLongestWait, searched_, &late);
  while (!is_over() && !late) co_await searched_.Wait();
  if (!late || !with_opens || opening_.empty()) co_return;
  opens_hang_ = true;
  searched_.WakeAll();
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
  if (!kept_.empty()) PlanSearch(kRecheckEvery);
}

Task<void> PinnedFiles::SearchOnce() {
  const bool complete = Now() >= affordable_at_, of_tables = std::exchange(table_changed_, false) || complete;
  std::unordered_set<InodeId> missed = kept_;
  std::vector<std::string> holders;
  holders.reserve(holders_.size());
  for (const auto& [holder, seen] : holders_) holders.push_back("/proc/" + std::to_string(holder));
  std::vector<FilePin> bound, described;
  Duration work{};
  const auto find = [&] {
    if (of_tables) bound = FindBoundFiles(fs_.device());
    described = FindPathDescriptors(fs_.device(), complete ? Processes() : holders);
    work = ThreadTime();
  };
  co_await fs_.caches().OnThread([&find] { RunWithoutDescriptors(find); });
  for (const std::vector<FilePin>* pins : {&bound, &described}) {
    for (const FilePin& pin : *pins) {
      missed.erase(pin.file);
      const bool may_go = !stopped_ && fs_.nodes().Knows(pin.file) && fs_.IsLive(pin.file);
      if (!may_go || kept_.contains(pin.file) || !opening_.insert(pin.file).second) continue;
      tasks_.Spawn(Keep(pin, pins == &described));
    }
  }
  if (!complete) co_return;
  affordable_at_ = std::max(affordable_at_, Now() - kBurst) + work * kTimePerWork;
  for (const InodeId file : missed) Release(file);
}

Task<void> PinnedFiles::Keep(FilePin pin, bool by_descriptor) {
  std::vector<client::Cred> creds = StandInsFor(ReadCredOf(pin.holder).value_or(client::Cred()), pin.owner, pin.group);
  const Result<FileHandle*> opened = co_await fs_.KeepOpen(NumberOf(pin.file), pin.file, std::move(creds));
  opening_.erase(pin.file);
  opens_hang_ &= !opening_.empty();
  searched_.WakeAll();
  if (!opened) co_return;
  kept_.insert(pin.file);
  if (by_descriptor) holders_[pin.holder] = Now();
  if (stopped_ || !fs_.nodes().Knows(pin.file)) Release(pin.file);
  else PlanSearch(kRecheckEvery);
}

void PinnedFiles::SearchSoon() { PlanSearch(kPinFollows); }

void PinnedFiles::PlanSearch(Duration least) {
  const SteadyTime now = Now(), due = std::max(now + least, affordable_at_);
  if (stopped_ || (planned_ && planned_for_ <= due)) return;
  planned_for_ = due;
  planned_ = fs_.loop().RunAfter(due - now, [this] { BeginPlanned(); });
}

// Another search may have spent the time meanwhile.
void PinnedFiles::BeginPlanned() {
  planned_.reset();
  if (Now() < affordable_at_) PlanSearch({});
  else BeginSearch();
}

void PinnedFiles::Inherit(InodeId file, uint64_t number) {
  if (number != NumberOf(file)) return;
  kept_.insert(file);
  PlanSearch(kRecheckEvery);
}

void PinnedFiles::Release(InodeId file) {
  if (kept_.erase(file) == 0) return;
  if (FileHandle* handle = fs_.FindFile(NumberOf(file))) fs_.RemoveFile(handle);
}

void PinnedFiles::Stop() {
  stopped_ = true;
  searched_.WakeAll();
  planned_.reset();
}

}  // namespace shoal::fuse
