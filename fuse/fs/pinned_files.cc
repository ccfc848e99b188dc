#include "fuse/fs/pinned_files.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <iterator>
#include <utility>

#include "fuse/fs/mount_fs.h"
#include "fuse/mounting/mount_table.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {
namespace {

using Scope = PinSuspects::Scope;

// The timeout for awaiting a search of /proc. The search may be blocked on a kernel lock that the waiting request
// holds.
constexpr Duration kLongestWait = 1s;
// A search that takes longer than this finds nothing, and releases nothing.
constexpr Duration kLongestSearch = 30s;
// A process is assumed to create its bind mount or O_PATH descriptor within this time after it looks the file up.
constexpr Duration kPinFollows = 10ms;
// When more opens than this are pending, AwaitKept returns without waiting for its file to be opened. Otherwise its
// callers could tie up all the tasks that invalidate cached pages after leases are lost.
constexpr size_t kMaxAwaitedOpens = 16;
// Least delay before the next search of /proc that is scheduled to check whether a bind mount or an O_PATH descriptor
// still refers to each file that this class keeps open.
constexpr Duration kRecheckEvery = 1s;

SteadyTime Now() { return std::chrono::steady_clock::now(); }

std::vector<std::string> InProc(const std::vector<uint32_t>& ids) {
  std::vector<std::string> folders;
  folders.reserve(ids.size());
  for (const uint32_t id : ids) folders.push_back("/proc/" + std::to_string(id));
  return folders;
}

// Returns whether `id` is the first thread of a process. The signal 0 only checks that, and never waits.
bool IsProcess(uint32_t id) { return syscall(SYS_tgkill, id, id, 0) == 0 || errno != ESRCH; }

Duration ThreadTime() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

struct PinSearch {
  std::string device;
  Scope scope;
  std::vector<uint32_t> suspects, holders;
  bool own_table;
};
struct FoundPins {
  std::vector<FilePin> bound, described;
  Duration work{};
};

FoundPins FindPins(const PinSearch& search) {
  FoundPins found;
  RunWithoutDescriptors([&] {
    const bool all = search.scope == Scope::kAll;
    const std::vector<std::string> processes = all ? Processes() : InProc(search.suspects);
    found.bound = FindBoundFiles(search.device, processes, search.own_table);
    found.described = FindPathDescriptors(search.device, all ? processes : InProc(search.holders), Descriptors::kAll);
    // For the processes that are merely suspected of having an O_PATH descriptor, check just the lowest descriptor
    // numbers, so that one process with many descriptors can't use up the search's CPU budget.
    if (search.scope == Scope::kSuspects) {
      std::ranges::copy(FindPathDescriptors(search.device, processes, Descriptors::kLowest),
                        std::back_inserter(found.described));
    }
    found.work = ThreadTime();
  });
  return found;
}

}  // namespace

PinnedFiles::PinnedFiles(MountFs& fs)
    : fs_(fs), table_(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC)), searched_(fs.loop()), tasks_(fs.loop()) {}

bool PinnedFiles::IsDue() {
  pollfd table{.fd = table_.get(), .events = POLLPRI, .revents = 0};
  table_changed_ |= poll(&table, 1, 0) > 0;  // remember the change, as poll reports it only once
  return table_changed_ || suspects_.Affordable(Now()) != Scope::kNone;
}

Task<void> PinnedFiles::Refresh() { return AwaitSearch(true); }

Task<void> PinnedFiles::RefreshUnleased() {
  if (unleased_until_) co_await Refresh();
}

Task<void> PinnedFiles::AwaitKept(InodeId file) {
  co_await AwaitSearch(false);
  while (opening_.contains(file) && opening_.size() <= kMaxAwaitedOpens && !opens_hang_ && !stopped_)
    co_await searched_.Wait();
}

Task<void> PinnedFiles::AwaitSearch(bool with_opens) {
  if (stopped_ || (wanted_ > ended_ && Now() > begun_at_ + kLongestWait)) co_return;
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

// Requests a search of /proc for bind mounts and O_PATH descriptors. A search that is already running may have missed a
// new one, so in that case a second search follows it.
void PinnedFiles::BeginSearch() {
  const bool idle = ended_ == wanted_;
  wanted_ = ended_ + (idle ? 1 : 2);
  if (idle) tasks_.Spawn(Search());
}

Task<void> PinnedFiles::Search() {
  while (ended_ < wanted_) {
    begun_at_ = Now();
    if (!stopped_) co_await SearchOnce();
    ++ended_;
    searched_.WakeAll();
  }
  if (!kept_.empty()) PlanSearch(kRecheckEvery);
}

Task<void> PinnedFiles::SearchOnce() {
  const Scope scope = suspects_.Affordable(Now());
  const uint32_t newest = scope >= Scope::kSuspects ? NewestProcessId() : 0;
  const std::vector<uint32_t> suspects = suspects_.Of(scope, newest, Now(), IsProcess);
  const std::vector<uint32_t> holders = suspects_.Of(Scope::kHolders, newest, Now(), IsProcess);
  const bool own_table = std::exchange(table_changed_, false) || scope == Scope::kAll;
  std::unordered_set<InodeId> missed;
  if (scope == Scope::kAll) {
    for (const auto& [file, target] : kept_) missed.insert(file);
  }
  const PinSearch search{fs_.device(), scope, suspects, holders, own_table};
  const std::optional<FoundPins> found = co_await fs_.processes().Ask(
      std::optional<FoundPins>(), [search] { return FindPins(search); }, kLongestSearch);
  if (!found) co_return;
  const auto& [bound, described, work] = *found;
  for (const std::vector<FilePin>* pins : {&bound, &described}) {
    for (const FilePin& pin : *pins) {
      missed.erase(pin.file);
      const bool may_go = !stopped_ && fs_.nodes().Knows(pin.file) && fs_.IsLive(pin.file);
      if (!may_go || kept_.contains(pin.file) || !opening_.insert(pin.file).second) continue;
      tasks_.Spawn(Keep(pin, pins == &described));
    }
  }
  suspects_.Searched(scope, newest, work, Now());
  if (scope == Scope::kAll && unleased_until_ < begun_at_) unleased_until_.reset();
  for (const InodeId file : missed) Release(file);
}

// Opens the file that a bind mount or O_PATH descriptor refers to, and returns an empty string. For a symbolic link,
// opens nothing and returns its target.
Task<Result<std::string>> PinnedFiles::Open(FilePin pin) {
  const client::Cred holder = co_await fs_.processes().Ask(
      client::Cred(), [process = pin.holder] { return ReadCredOf(process).value_or(client::Cred()); });
  std::vector<client::Cred> creds = StandInsFor(holder, pin.owner, pin.group);
  Result<std::string> target;
  if (!pin.is_link) {
    CO_TRY(co_await fs_.KeepOpen(NumberOf(pin.file), pin.file, std::move(creds)));
    co_return target;
  }
  for (const client::Cred& cred : creds) {
    target = co_await fs_.engine().Readlink(cred, pin.file);
    if (target) break;
  }
  co_return target;
}

Task<void> PinnedFiles::Keep(FilePin pin, bool by_descriptor) {
  Result<std::string> opened = co_await Open(pin);
  opening_.erase(pin.file);
  opens_hang_ &= !opening_.empty();
  searched_.WakeAll();
  if (!opened) co_return;
  kept_.emplace(pin.file, std::move(*opened));
  if (by_descriptor) suspects_.Pinned(pin.holder, Now());
  if (stopped_ || !fs_.nodes().Knows(pin.file)) Release(pin.file);
  else PlanSearch(kRecheckEvery);
}

void PinnedFiles::SearchSoon() {
  unleased_until_ = Now() + fs_.caches().longest_name() + kPinFollows;
  PlanSearch(kPinFollows);
}

const std::string* PinnedFiles::TargetOf(InodeId link) const {
  const auto found = kept_.find(link);
  return found == kept_.end() ? nullptr : &found->second;
}

void PinnedFiles::PlanSearch(Duration least) {
  const SteadyTime now = Now(), due = std::max(now + least, suspects_.all_at());
  if (stopped_ || (planned_ && planned_for_ <= due)) return;
  planned_for_ = due;
  planned_ = fs_.loop().RunAfter(due - now, [this] { BeginPlanned(); });
}

// Starts the scheduled search, or postpones it if another search has used up the CPU budget meanwhile.
void PinnedFiles::BeginPlanned() {
  planned_.reset();
  if (Now() < suspects_.all_at()) PlanSearch({});
  else BeginSearch();
}

void PinnedFiles::Inherit(InodeId file, uint64_t number) {
  if (number != NumberOf(file)) return;
  kept_.try_emplace(file);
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
