#include "fuse/fs/raced_names.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {
constexpr Duration kRepeatTakes = 2s;
constexpr int kLookupsOfName = 2;  // if the kernel has the name cached, and finds it changed, it asks again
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
  walker.keeps_left = kLookupsOfName;
}

Task<Result<client::Attr>> RacedNames::Lookup(const client::Cred& cred, InodeId parent, const std::string& name,
                                              uint32_t thread, uint64_t unique) {
  const bool repeats = std::chrono::steady_clock::now() < WalkerOf(thread).repeats_until;
  Result<client::Attr> attr = co_await fs_.engine().Lookup(cred, parent, name);
  for (int tries = 0; repeats && attr && S_ISREG(attr->mode) && tries < kKeepTries; ++tries) {
    const uint64_t clock = fs_.engine().LeaseClock();
    const bool kept = co_await Keep(attr->inode, unique);
    if (!kept) {
      attr = co_await fs_.engine().Lookup(cred, parent, name);
      continue;
    }
    attr->leased = attr->leased && fs_.engine().HeldSince(attr->inode, clock);
    // The other threads that can't be seen may be repeating a call, too.
    Walker& walker = WalkerOf(thread);
    const bool is_last = thread != 0 && --walker.keeps_left <= 0;
    if (thread != 0) walker.repeats_until = is_last ? SteadyTime() : std::chrono::steady_clock::now() + kRepeatTakes;
    break;
  }
  Walker& walker = WalkerOf(thread);
  const bool has_one_name = attr && !S_ISDIR(attr->mode) && attr->nlink == 1;
  const bool moved = has_one_name && walker.found == attr->inode && (walker.parent != parent || walker.name != name);
  walker.found = attr ? attr->inode : InodeId();
  walker.parent = parent;
  walker.name = name;
  if (moved && thread != 0 && MayBeRenaming(thread)) co_return Fail(ErrorCode::kStale, "it was renamed meanwhile");
  co_return attr;
}

Task<bool> RacedNames::Keep(InodeId file, uint64_t unique) {
  const client::Cred root;
  Result<client::Opened> opened = co_await fs_.engine().Open(root, file, O_RDONLY);
  if (!opened) co_return opened.error().code != ErrorCode::kStale;
  fs_.AddFile(unique, std::move(opened->handle), O_RDONLY, opened->attr)->record = Record();  // no successor keeps it
  kept_.emplace_back(std::chrono::steady_clock::now() + kRepeatTakes, unique);
  if (!timer_) timer_ = fs_.loop().RunAfter(kRepeatTakes, [this] { ReleaseOld(); });
  co_return true;
}

void RacedNames::ReleaseOld() {
  const SteadyTime now = std::chrono::steady_clock::now();
  for (; !kept_.empty() && kept_.front().first <= now; kept_.pop_front()) {
    if (FileHandle* file = fs_.FindFile(kept_.front().second)) fs_.RemoveFile(file);
  }
  timer_ = kept_.empty() ? nullptr : fs_.loop().RunAfter(kept_.front().first - now, [this] { ReleaseOld(); });
}

}  // namespace shoal::fuse
