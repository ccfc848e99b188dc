#include "fuse/fs/kernel_names.h"

#include <sys/stat.h>

#include <utility>

#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {
// A lookup waits no longer than this for the drop of its name, since its own system call may hold the directory's lock.
constexpr Duration kDropTakes = 5ms;
}  // namespace

KernelNames::KernelNames(MountFs& fs) : fs_(fs), files_(fs.ledger()), tasks_(fs.loop()) {}

void KernelNames::Told(NodeName name, const client::Attr* attr) {
  files_.Set(std::move(name), attr && fs_.IsKeptIfRemoved(*attr) ? attr->inode : InodeId());
}

bool KernelNames::Changed(const NameChange& change, bool heard) {
  const auto& [from, moved, to, displaced, exchange, thread] = change;
  const InodeId parent = fs_.InodeOf(from.directory);
  DirectoryMoves& moves = fs_.caches().moves();
  if (displaced.inode) fs_.freshness().Changed(displaced.inode);
  if (exchange) moves.Renamed(fs_.NodeOf(displaced.inode), from.directory, from.name);
  else moves.Died(fs_.NodeOf(displaced.inode));
  fs_.removed().Lost(displaced);
  if (heard) {
    const InodeId source = files_.FileAt(from);
    files_.Set(from, exchange ? files_.FileAt(*to) : InodeId());
    if (to) files_.Set(*to, source);
  }
  if (!to) {
    fs_.caches().Removed(parent, from.name, thread);
    return false;
  }
  const InodeId new_parent = fs_.InodeOf(to->directory);
  fs_.freshness().Changed(moved);
  fs_.files().FoundIn(moved, new_parent);
  moves.Renamed(fs_.NodeOf(moved), to->directory, to->name);
  return fs_.caches().Moved(parent, from.name, new_parent, to->name, exchange, thread);
}

void KernelNames::Forget(uint64_t node, uint64_t count) {
  if (RenameSources::IsPlaceholder(node)) return fs_.rename_sources().Forgotten(node);
  const InodeId inode = fs_.InodeOf(node);
  if (!fs_.nodes().Forget(node, count)) return fs_.caches().moves().Declined(node);
  fs_.caches().Forgotten(node);
  if (fs_.nodes().Knows(inode)) return;
  files_.Forget(inode);
  fs_.caches().Forgotten(inode);
  fs_.removed().Forgotten(inode);
  fs_.databases().Forgotten(inode);
  fs_.files().Forgotten(inode);
  fs_.engine().Forgotten(inode);
}

void KernelNames::Removed(InodeId file) {
  // After a crash the lookup count may be too high, so that no FORGET will end it. Then ask the kernel.
  const uint64_t node = fs_.NodeOf(file);
  if (!fs_.nodes().IsExact(node) && !fs_.caches().notifier().DropAttributes(node)) return Forget(node, UINT64_MAX);
  if (stopped_ || !files_.AnyOf(file)) return;
  removed_.insert(file);
  if (tasks_.size() == 0) tasks_.Spawn(DropNames());
}

// Drops one name at a time, so that each is known to be the removed file's until just before.
Task<void> KernelNames::DropNames() {
  Notifier& notifier = fs_.caches().notifier();
  while (!removed_.empty() && !stopped_) {
    const InodeId file = *removed_.begin();
    const std::optional<NodeName> name = files_.AnyOf(file);
    if (!name) {
      removed_.erase(file);
      continue;
    }
    dropped_ = *name;
    drop_ = notifier.DropName(name->directory, name->name);
    co_await notifier.Await(drop_);
    drop_ = nullptr;
    if (files_.FileAt(*name) == file) files_.Set(*name, {});
  }
}

Task<void> KernelNames::AwaitDrop() {
  const Notifications drops = {drop_};
  co_await fs_.caches().notifier().Await(drops, kDropTakes);
}

}  // namespace shoal::fuse
