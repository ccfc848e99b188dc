// The part of KernelFiles that prepares answers with a file's attributes or pages.
#include <sys/stat.h>

#include <algorithm>

#include "fuse/fs/convert.h"
#include "fuse/fs/kernel_files.h"
#include "fuse/fs/mount_fs.h"
#include "fuse/kernel/file_steps.h"

namespace shoal::fuse {
namespace {

// How long the mount keeps trying to make the kernel accept a file's new permissions. The kernel discards an attempt if
// a write extends the file at the same time.
constexpr Duration kSetPermissionsWithin = 1s;
constexpr int kTriesWithoutPause = 4;
// How long an attempt that is blocked on a page is awaited. The page's holder may be waiting for the attempts to end.
constexpr Duration kPageComesFree = 50ms;
// A file that nobody has open here no longer counts as growing once it has been unchanged for this long.
constexpr std::chrono::nanoseconds kAtRestAfter = 10s;

// Returns whether to delay the answer to `call` until the mount has set the file's permissions in the kernel, which
// it does with a lookup of its own. stat(2) need not wait, as it checks no permissions of the file. link(2) must not,
// as it may hold the directory lock that this lookup needs.
bool MayAwaitProbe(const SystemCall& call) { return !call.IsStat() && !call.IsLink(); }

bool HasNewAccess(const KernelFile& file, const client::Attr& attr) {
  return file.access.permissions != PermissionsOf(attr) || file.access.links != attr.nlink;
}

}  // namespace

bool KernelFiles::IsSized(const KernelFile& file) const {
  if (!file.size || file.size->written != 0 || file.MayBeExtending()) return false;
  return file.size->sized && fs_.engine().HeldSince(file.inode, *file.size->sized);
}

bool KernelFiles::MayHideStores(const client::Attr& attr) const {
  const KernelFilePtr file = attr.allocated_bytes == 0 && attr.size > 0 ? Find(attr.inode) : nullptr;
  return file && file->MayBeMapped();
}

bool KernelFiles::MayCache(const client::Attr& attr) const {
  const KernelFilePtr file = S_ISREG(attr.mode) ? Find(attr.inode) : nullptr;
  return !file || !(WatchesEnd(*file, attr.size) || MayHideStores(attr));
}

Task<void> KernelFiles::Prepare(client::Attr* attr, uint32_t thread, Use use) {
  if (!fs_.IsChangeable(*attr)) co_return;
  const InodeId inode = attr->inode;
  const uint64_t clock = fs_.engine().LeaseClock();
  if (use != Use::kSet && fs_.caches().IsOutdated(inode)) co_await fs_.caches().DropOutdated(inode);
  const KernelFilePtr file = fs_.nodes().Knows(inode) ? Of(inode) : Find(inode);
  if (file) {
    KernelSizes& sizes = fs_.sizes();
    const bool forced = use == Use::kForced || use == Use::kSet;
    const bool depends_on_call = (use == Use::kCheck && !file->Has(PermissionsOf(*attr))) ||
                                 (use != Use::kRead && file->handles.all > 0 && HasNewAccess(*file, *attr));
    SystemCall call;
    if (!forced && depends_on_call) call = co_await fs_.processes().CallOf(thread);
    if (use != Use::kSet && !file->IsSettled(thread)) co_await Settle(*file, attr);
    if (forced && !file->in_flight.stores.empty()) {
      static_cast<void>(co_await sizes.AwaitStores(*file));
      attr->size = fs_.Renewed(*attr).size;
    } else if (!forced && fs_.nodes().Knows(inode)) {
      if (use == Use::kRead && sizes.MayBeTooLong(*file, attr->size)) co_await sizes.Lower(*file, *attr);
      if (use == Use::kCheck && !file->Has(PermissionsOf(*attr)) && MayAwaitProbe(call))
        co_await SetPermissions(*file, *attr);
      // Raise the file size cached in the kernel if it may be too small. That takes a FUSE_NOTIFY_STORE, which makes
      // the kernel discard this answer, so skip it if the answer brings new permissions or a new link count. Two cases
      // never skip it: a read needs the size; and stat(2) returns even discarded attributes, and its caller may go on
      // to map the file.
      const bool raises = !IsSized(*file) && file->handles.all > 0 &&
                          (use == Use::kRead || !HasNewAccess(*file, *attr) || call.IsStat());
      if (raises) co_await Raise(*file, *attr, clock);
    }
    if (use == Use::kRead && WatchesEnd(*file, attr->size)) fs_.caches().GivesEnd(inode, thread);
  }
  if (!fs_.engine().HeldSince(inode, clock)) attr->leased = false;
}

bool KernelFiles::MayList(const client::Attr& attr) const {
  if (!fs_.IsChangeable(attr) || !fs_.nodes().Knows(attr.inode)) return true;
  if (fs_.caches().IsOutdated(attr.inode)) return false;
  const KernelFilePtr file = Find(attr.inode);
  return !file || (file->IsSettled(0) && (IsSized(*file) || !file->pages.used || file->handles.all == 0));
}

void KernelFiles::Told(const client::Attr& attr, uint32_t thread, bool forced) {
  if (!fs_.IsChangeable(attr)) return;
  KernelFile& file = *Of(attr.inode);
  const bool is_new = !fs_.nodes().Knows(attr.inode);
  file.access = {PermissionsOf(attr), attr.nlink, is_new || forced || file.Has(PermissionsOf(attr))};
  if (is_new) {
    const std::optional<uint64_t> sized = attr.leased ? std::optional(fs_.engine().LeaseClock()) : std::nullopt;
    file.size = {.most = attr.size, .sized = sized};
    return;
  }
  KernelFile::SizeBounds& size = fs_.sizes().BoundsOf(file, attr.size);
  file.MayShrink(attr.size);
  if (!forced) RecordSize(file, attr.size);
  if (file.handles.all == 0 && attr.ctime_ns < WallNanoseconds() - kAtRestAfter.count()) file.pages.grows = false;
  const bool lowers = !forced && attr.size < size.most && file.pages.used;
  size.lowered |= lowers;
  size.most = forced && file.in_flight.stores.empty() ? attr.size : std::max(size.most, attr.size);
  if (forced || lowers || (attr.leased && !IsSized(file) && file.pages.used)) fs_.caches().GivesEnd(file.inode, thread);
}

Task<void> KernelFiles::PrepareRead(KernelFile& file, client::Attr attr, uint64_t end) {
  if (!fs_.IsChangeable(attr)) co_return;
  attr = fs_.Renewed(attr);
  // Raise the kernel's size of the file. While a direct write is unfinished, raise it only to the end of this read: the
  // kernel may still cache a stale page at the old end of the file, and the full size would expose its zeros.
  if (file.IsSettled(0)) co_await Raise(file, attr, fs_.engine().LeaseClock());
  else static_cast<void>(co_await fs_.sizes().Store(file, std::min(end, attr.size)));
}

Task<void> KernelFiles::Settle(KernelFile& file, client::Attr* attr) {
  const std::optional<KernelFile::DirectWrite> last = file.in_flight.last_direct;
  const uint64_t coming = file.MayBeExtending() ? std::min(file.in_flight.direct_bytes, attr->size) : 0;
  const Extent written = last ? last->extent : Extent(), being_written{attr->size - coming, attr->size};
  co_await fs_.pages().DropRange(file, written);
  co_await fs_.pages().DropRange(file, being_written);
  attr->leased = false;
  if (file.in_flight.last_direct == last) file.in_flight.last_direct.reset();
}

Task<void> KernelFiles::SetPermissions(KernelFile& file, client::Attr attr) {
  const SteadyTime until = std::chrono::steady_clock::now() + kSetPermissionsWithin;
  ++file.in_flight.permitting;
  for (int tries = 1;; ++tries) {
    if (!file.IsSettled(0)) co_await Settle(file, &attr);
    const bool may_help = co_await fs_.sizes().ProbeOnce(file, attr);
    if (!may_help || file.Has(PermissionsOf(attr)) || std::chrono::steady_clock::now() > until) break;
    if (const Notifications last = {file.in_flight.probe}; last.front())
      co_await fs_.caches().notifier().Await(last, kPageComesFree);
    if (tries >= kTriesWithoutPause) co_await fs_.loop().Sleep(1ms);
    // Fetch the attributes again before the next attempt, which could otherwise overwrite newer permissions in the
    // kernel with outdated ones.
    const client::Cred opener = fs_.OpenerOf(file.inode);
    const Result<client::Attr> newer = co_await fs_.engine().GetAttr(opener, file.inode);
    if (newer) attr = *newer;
    else if (tries >= kTriesWithoutPause) break;
  }
  --file.in_flight.permitting;
  fs_.sizes().probed().WakeAll();
}

Task<void> KernelFiles::Raise(KernelFile& file, client::Attr attr, uint64_t clock) {
  co_await fs_.caches().AwaitEndsGiven(file.inode);
  const uint64_t size = std::min(attr.size, fs_.Renewed(attr).size);
  const bool begun = fs_.sizes().BeginStore(file, size);
  // Set the bound now, so that an answer with a smaller size during the wait can lower it again. Only an open file is
  // sure to exist in the kernel.
  if (begun && file.size && file.handles.all > 0 && !fs_.caches().HasGivenEnd(file.inode))
    file.size->least = std::max(file.size->least, size);
  const bool told = co_await fs_.sizes().AwaitStores(file) && begun;
  if (!told || !fs_.nodes().Knows(file.inode)) co_return;
  KernelFile::SizeBounds& bounds = fs_.sizes().BoundsOf(file, size);
  bounds.sized = std::max(clock, bounds.sized.value_or(0));
  if (size >= std::min(bounds.written, fs_.Renewed(attr).size)) bounds.written = 0;
}

}  // namespace shoal::fuse
