#include "fuse/fs/raced_names.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {
constexpr Duration kRepeatTakes = 2s;
// One retry of a system call may look a name up twice: if the kernel revalidates a cached name and finds it changed, it
// asks again.
constexpr int kLookupsOfName = 2;
constexpr int kKeepTries = 100;
}  // namespace

RacedNames::Walker& RacedNames::WalkerOf(uint32_t thread) {
  Walker& walker = walkers_[thread % walkers_.size()];
  if (walker.thread != thread) walker = {.thread = thread};
  return walker;
}

void RacedNames::WasStale(uint32_t thread) {
  Walker& walker = WalkerOf(thread);
  walker.repeats_until = std::chrono::steady_clock::now() + kRepeatTakes;
  walker.retries_until = walker.repeats_until;
  walker.keeps_left = kLookupsOfName;
}

void RacedNames::EndRetry(uint32_t thread) {
  Walker& walker = walkers_[thread % walkers_.size()];  // WalkerOf would evict a colliding thread that is retrying
  if (walker.thread == thread) walker.retries_until = {};
}

bool RacedNames::HasRetries() const {
  const SteadyTime now = std::chrono::steady_clock::now();
  return std::ranges::any_of(walkers_, [now](const Walker& walker) { return now < walker.retries_until; });
}

Task<Result<client::Attr>> RacedNames::Lookup(const client::Cred& cred, InodeId parent, const std::string& name,
                                              uint32_t thread, uint64_t unique) {
  const bool repeats = std::chrono::steady_clock::now() < WalkerOf(thread).repeats_until;
  Result<client::Attr> attr = co_await fs_.engine().Lookup(cred, parent, name);
  for (int tries = 0; repeats && attr && (S_ISREG(attr->mode) || S_ISLNK(attr->mode)) && tries < kKeepTries; ++tries) {
    const uint64_t clock = fs_.engine().LeaseClock();
    const bool kept = co_await Keep(cred, *attr, unique);
    if (!kept) {
      attr = co_await fs_.engine().Lookup(cred, parent, name);
      continue;
    }
    attr->leased = attr->leased && fs_.engine().HeldSince(attr->inode, clock);
    if (S_ISLNK(attr->mode)) break;  // path resolution goes on at the link's target, so the retry is not over yet
    // Stop treating the thread's lookups as a retry after kLookupsOfName of them; until then, extend the deadline.
    // Thread id 0 stands for all threads in other pid namespaces, several of which may be retrying, so leave its
    // deadline to run out.
    Walker& walker = WalkerOf(thread);
    const bool is_last = thread != 0 && --walker.keeps_left <= 0;
    if (thread != 0) walker.repeats_until = is_last ? SteadyTime() : std::chrono::steady_clock::now() + kRepeatTakes;
    break;
  }
  co_return attr;
}

Task<bool> RacedNames::Keep(const client::Cred& cred, client::Attr attr, uint64_t unique) {
  Kept kept;
  if (S_ISLNK(attr.mode)) {
    Result<std::string> target = co_await fs_.engine().Readlink(cred, attr.inode);
    if (!target) co_return target.error().code != ErrorCode::kStale;
    kept.link = attr.inode;
    kept.target = std::move(*target);
  } else {
    const Result<FileHandle*> file = co_await fs_.KeepOpen(unique, attr.inode, StandInsFor(cred, attr.uid, attr.gid));
    if (!file) co_return file.error().code != ErrorCode::kStale;
    // Erase the handle's record in shared memory, so that a process that takes over the mount closes the file.
    (*file)->record = Record();
    kept.handle = unique;
  }
  kept.until = std::chrono::steady_clock::now() + kRepeatTakes;
  kept_.push_back(std::move(kept));
  if (!timer_) timer_ = fs_.loop().RunAfter(kRepeatTakes, [this] { ReleaseOld(); });
  co_return true;
}

const std::string* RacedNames::TargetOf(InodeId link) const {
  const auto found = std::ranges::find(kept_.rbegin(), kept_.rend(), link, &Kept::link);
  return found == kept_.rend() ? nullptr : &found->target;
}

void RacedNames::ReleaseOld() {
  const SteadyTime now = std::chrono::steady_clock::now();
  for (; !kept_.empty() && kept_.front().until <= now; kept_.pop_front()) {
    if (FileHandle* file = fs_.FindFile(kept_.front().handle)) fs_.RemoveFile(file);
  }
  timer_ = kept_.empty() ? nullptr : fs_.loop().RunAfter(kept_.front().until - now, [this] { ReleaseOld(); });
}

}  // namespace shoal::fuse
