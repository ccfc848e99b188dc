// KernelCaches: makes the kernel forget what it has cached of this mount.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "client/state/leases.h"
#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"
#include "fuse/kernel/answered_threads.h"
#include "fuse/kernel/directory_moves.h"
#include "fuse/kernel/kernel_file.h"
#include "fuse/kernel/kernel_traits.h"
#include "fuse/kernel/notifier.h"
#include "fuse/state/cached_names.h"

namespace shoal::fuse {

class MountFs;

// The kernel caches attributes, names and pages as long as this client holds a lease; when one is recalled,
// notifications on /dev/fuse drop them.
//
// Names expire: the kernel asks for them again, and keeps those that are still true. It must not drop one that is in
// use: an open file would be called "(deleted)", and an overlay on top of this mount would get ESTALE for ever. Expiry
// waits for the lock of the directory, which a creation holds that may itself wait for another mount, and some kernels
// can't expire names at all (KernelTraits). So names get short timeouts, which a recall can wait out.
//
// Owner: MountFs; on the loop. No errors: what the kernel does not know it has not cached.
class KernelCaches : public client::Caches {
 public:
  explicit KernelCaches(MountFs& fs);
  // The kernel and the mount have agreed.
  void Start(int fd, KernelTraits kernel);
  KernelTraits kernel() const { return kernel_; }
  Duration longest_name() const { return longest_name_; }  // no name is cached for longer
  void Inherit();
  // Tries expiry in a directory of the mount, given by its path. Until that has worked, names are waited out.
  // False: it could not be tried there.
  Task<bool> ProbeExpiry(std::string directory, bool is_kernel_root);
  // A notification waits in the kernel, or for requests that the mount has yet to read.
  bool WaitsForKernel() const;
  // A request is about to fail that a crashed worker may have done: the kernel is made to forget what that would have
  // changed. It can do so only after the answer, so its next question for attributes waits for SettleDoubts.
  void DoubtName(uint64_t directory, const std::string& name);
  void DoubtContent(uint64_t node);
  bool HasDoubts() const { return !doubts_.empty(); }
  Task<void> SettleDoubts();
  // And its ACLs, also one for which the kernel is waiting. False: the kernel was told of the inode and does not know
  // it yet, so there was nothing to drop.
  bool DropAttributes(InodeId inode);
  // For how long the kernel may cache a name of which `thread` is about to be told, perhaps in a listing; 0: not at
  // all. It is taken back with the directory's lease.
  Duration MayCache(InodeId directory, const std::string& name, uint32_t thread, bool listed);
  // It asks for something else, so it has taken its last answer in.
  void Heard(uint32_t thread) {
    asker_ = thread;
    answered_.Heard(thread);
  }
  // The kernel forgets the name when `thread`, which has removed it, is told so and runs.
  void Removed(InodeId directory, const std::string& name, uint32_t thread);
  // The same for a rename. Whether the kernel takes a cached name along.
  bool Moved(InodeId from, const std::string& name, InodeId to, const std::string& new_name, bool exchange,
             uint32_t thread);
  // What the kernel caches there now expires before the lease is given up.
  bool IsExpiring(InodeId directory) const { return expiring_.contains(directory); }

  Task<void> BeforeRecall(InodeId inode) override;
  Task<void> Drop(InodeId inode, bool directory) override;
  Task<void> DropPart(InodeId inode, const std::string& name) override;
  bool MayKeepBelow(InodeId file, uint64_t end) const override;
  Task<void> DropEnd(InodeId file, uint64_t end) override { return DropInode(file, end); }
  Task<bool> HasLockedStores(InodeId file) override;
  Task<void> AwaitReleases(InodeId file) override;
  void Exposed(const client::Attr& last) override;
  void UseInvalidations(client::PendingInvalidations& outdated) override { invalidations_ = &outdated; }
  // The kernel may have pages of the file from under a lease that was lost. Then DropOutdated comes before an answer
  // after which a program expects to read what is true.
  bool IsOutdated(InodeId file) const;
  Task<void> DropOutdated(InodeId file);
  // The same for a lock on the file, which may guard any other file or name as well.
  Task<void> DropAllOutdated(InodeId file);

  // A guess, for prefetching only: whether the thread that asked last would get the file's bytes from the page cache.
  bool HasPages(InodeId file) const override;
  // `thread` has written the file with copy_file_range, which neither uses pages nor leaves any.
  void Copied(KernelFile& file, uint32_t thread);
  // `thread` is about to get the last page, with zeros behind the end. It looks at the size only when it runs, and
  // would read them if that has grown by then. Or it gets a size, which it sets only when it runs. So a drop waits for
  // it.
  void GivesEnd(InodeId file, uint32_t thread) {
    if (thread != 0) answered_.AddPage(thread, file);
  }
  Task<void> AwaitEndsGiven(InodeId file, AnsweredThreads::Blocked blocked = AnsweredThreads::Blocked::kSkipped) {
    return answered_.Await(file, std::chrono::steady_clock::now(), blocked);
  }
  bool HasGivenEnd(InodeId file) const { return answered_.AnyIn(file); }
  // `thread` is about to get attributes by which the kernel may check its permissions. If a drop came before the thread
  // has run, the kernel would discard them, and go by the old ones. No probe can set those of a directory, so its drop
  // waits for the thread.
  void GivesPermissions(const client::Attr& attr, uint32_t thread);
  Notifier& notifier() { return notifier_; }

  // Returns when the names that the kernel has cached in the directory until now have timed out.
  Task<void> OutwaitNames(InodeId directory);
  // Runs what may wait for answers of the loop, and waits for it.
  Task<void> OnThread(std::function<void()> work) { return notifier_.Await(notifier_.Run(std::move(work))); }

  // `thread` has asked for the name and is about to be told that it is this directory. Does the steps that
  // DirectoryMoves asks for, after which the directory may have a new number.
  Task<void> Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread);
  DirectoryMoves& moves() { return moves_; }
  void Forgotten(uint64_t node) {
    if (moves_.Forgotten(node)) notifier_.changed().WakeAll();
  }
  // By whatever number.
  void Forgotten(InodeId inode) { cached_.Forget(inode); }

 private:
  static constexpr Duration kNamesLocked = 50ms;  // so long no creation takes that waits for nobody here

  Task<void> ExpireNames(InodeId directory);
  Task<void> Expire(InodeId directory, std::vector<std::string> names);
  Duration TimeLeft(InodeId directory) const;
  void InheritNames();
  Task<void> ExpireInherited();
  Task<DirectoryMoves::Step> PlanMove(uint64_t directory, uint64_t parent, std::string name, uint32_t thread);
  NotificationPtr BeginProbe(uint64_t directory);
  // Drops the attributes, and the pages from this offset on.
  Task<void> DropInode(InodeId inode, std::optional<uint64_t> pages_from);
  Task<void> ExpireName(InodeId directory, std::string name);
  Task<void> WaitFor(Duration limit);  // or for any change

  MountFs& fs_;
  client::PendingInvalidations* invalidations_ = nullptr;
  bool names_ = false;  // the options let it cache some
  bool expiry_works_ = false;
  Duration longest_name_{};
  SteadyTime inherited_until_{};  // a predecessor may have lent names until then
  KernelTraits kernel_;
  uint32_t asker_ = 0, copier_ = 0;  // the threads of the last request, and of the last copy
  SteadyTime copied_at_{};
  CachedNames cached_;
  std::unordered_set<InodeId> expiring_;  // directories
  AnsweredThreads answered_;
  DirectoryMoves moves_;
  Notifications doubts_;
  bool doubted_links_ = false;
  Notifier notifier_;  // last, so that its threads end first
};

}  // namespace shoal::fuse
