// KernelCaches: invalidates the attributes, names and pages that the kernel has cached for this mount.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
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

// Invalidates the kernel's caches. The kernel may cache an inode's attributes, names and pages while this client holds
// a lease on it. When the lease is recalled, this class invalidates them with notifications on /dev/fuse.
//
// Names (dentries) are only expired: the kernel looks them up again, and keeps those that are still right. Dropping one
// that is in use would show an open file as "(deleted)", and give an overlay on this mount ESTALE for ever. Expiry
// needs the directory's lock, which a create may hold while it waits for another mount, and some kernels can't expire
// names at all (KernelTraits). So names get short timeouts, which a recall or a guard can wait out.
//
// Owner: MountFs; runs on the mount's event loop. No errors: an inode that the kernel doesn't know has nothing cached.
class KernelCaches : public client::Caches {
 public:
  explicit KernelCaches(MountFs& fs);
  // Enables notifications on the /dev/fuse descriptor `fd`. Call it once the FUSE_INIT handshake is complete.
  void Start(int fd, KernelTraits kernel);
  KernelTraits kernel() const { return kernel_; }
  Duration longest_name() const { return longest_name_; }  // the mount options' limit on a name's cache timeout
  void Inherit();
  // Tests whether the kernel can expire cached names, using the directory of this mount at the path `directory`. Until
  // a test has succeeded, lease recalls wait for the names' timeouts. Returns false if the test could not be run there.
  Task<bool> ProbeExpiry(std::string directory, bool is_kernel_root);
  // Returns whether Notifier::Barrier is known to wait for locks. It doesn't on the kernels that fail ProbeExpiry.
  bool HasBarriers() const { return expiry_works_ || !kernel_.may_skip_lock; }
  // Returns whether an invalidation is waiting in the kernel, or for requests that the mount has not read yet.
  bool WaitsForKernel() const;
  // These invalidate a name, or a file's attributes and pages, which a crashed worker process may have changed. Call
  // them before failing a request that the worker left unanswered. The kernel can finish the invalidation only after
  // that answer, so the next GETATTR waits for it in SettleDoubts.
  void DoubtName(uint64_t directory, const std::string& name);
  void DoubtContent(uint64_t node);
  bool HasDoubts() const { return !doubts_.empty(); }
  Task<void> SettleDoubts();
  // Invalidates the inode's cached attributes and ACLs, including an ACL for which the kernel is now waiting. Returns
  // false if the kernel has been sent the inode but has not created it yet, so that the invalidation had no effect.
  bool DropAttributes(InodeId inode);
  // Returns for how long the kernel may cache `name`, or 0 for not at all, and records the name so that it is expired
  // when the directory's lease ends. Call it before answering `thread`. `listed` says that the answer is a directory
  // listing.
  Duration MayCache(InodeId directory, const std::string& name, InodeId inode, uint32_t thread, bool listed);
  // Records that `thread` has sent a new request, which proves that it has processed its previous answer.
  void Heard(uint32_t thread) {
    asker_ = thread;
    answered_.Heard(thread);
  }
  // Records that `thread` has removed `name`. The kernel forgets the name only when that thread has got the answer and
  // runs, so a lease recall waits for the thread.
  void Removed(InodeId directory, const std::string& name, uint32_t thread);
  // Records that `thread` has renamed a name. Returns whether the kernel may have it cached, and so moves it to the new
  // place.
  bool Moved(InodeId from, const std::string& name, InodeId to, const std::string& new_name, bool exchange,
             uint32_t thread);

  // The kernel checks a directory's permissions before it uses a name there. So while it has no attributes of the
  // directory, and gets none, it uses no cached name. The directory is then *guarded*, and its lease may go.
  //
  // Guards the directory until its cached names are expired. Call it if some are not covered by a lease.
  void GuardNames(InodeId directory);
  bool IsGuarded(InodeId directory) const { return guarded_.contains(directory.value); }
  Task<void> AwaitUnguarded(InodeId directory);
  Task<void> Join() { return tasks_.Join(); }  // call after the FUSE connection is cut
  // Lets the kernel cache no more names of the directory for a while, as after another mount has changed it.
  void StopCaching(InodeId directory) { cached_.Share(directory, std::chrono::steady_clock::now()); }

  bool Knows(InodeId inode) const override;
  std::vector<InodeId> KnownFiles() const override;
  void Orphaned(InodeId file) override;
  Task<void> Drop(InodeId inode, bool directory) override;
  Task<void> DropPart(InodeId inode, const std::string& name) override;
  bool MayKeepBelow(InodeId file, uint64_t end) const override;
  Task<void> DropEnd(InodeId file, uint64_t end) override { return DropInode(file, end); }
  Task<bool> HasLockedStores(InodeId file) override;
  Task<bool> IsStillOpen(InodeId file, int flags) override;
  Task<void> FinishAppend(InodeId file) override;
  Task<void> DropMappable() override;
  void Exposed(const client::Attr& last) override;
  void UseInvalidations(client::PendingInvalidations& outdated) override { invalidations_ = &outdated; }
  client::PendingInvalidations& invalidations() { return *invalidations_; }
  // Returns whether the kernel may still have pages of the file from under a lease that was lost. If so, call
  // DropOutdated before an answer after which a program expects to read current data.
  bool IsOutdated(InodeId file) const;
  Task<void> DropOutdated(InodeId file);
  // Tells RenameSources of the cached names in directories whose leases are lost, ahead of their invalidation.
  void ReportOutdatedNames();
  // Waits until the kernel's caches from under all lost leases are invalidated, or if that stalls, at least those of
  // `file`. Call it before granting a lock on `file`, since a lock may guard any other file or name too.
  Task<void> DropAllOutdated(InodeId file);

  // Guesses whether the thread that sent the last request would read the file from the page cache. For prefetching
  // only.
  bool HasPages(InodeId file) const override;
  // Records that `thread` has written the file with copy_file_range, which neither uses nor fills the page cache.
  void Copied(KernelFile& file, uint32_t thread);
  // Makes invalidations of `file` wait until `thread` has run. Call it before answering the thread with the file's size
  // or its last page. The thread applies a size only when it runs. It also checks the size only then, so if the size
  // has grown meanwhile, it would read the last page's zero padding as data.
  void GivesEnd(InodeId file, uint32_t thread) {
    if (thread != 0) answered_.AddPage(thread, file);
  }
  Task<void> AwaitEndsGiven(InodeId file, AnsweredThreads::Blocked blocked = AnsweredThreads::Blocked::kSkipped) {
    return answered_.Await(file, std::chrono::steady_clock::now(), blocked);
  }
  bool HasGivenEnd(InodeId file) const { return answered_.AnyIn(file); }
  // Makes invalidations of a directory wait until `thread` has run. Call it before answering the thread with attributes
  // by which the kernel may check permissions. After an earlier invalidation, the kernel would discard them and use the
  // old permissions. For regular files, KernelFiles sets the permissions before the answer instead.
  void GivesPermissions(const client::Attr& attr, uint32_t thread);
  Notifier& notifier() { return notifier_; }

  // Runs `work` on another thread, and waits for it. Use it for calls that may block until this mount answers a
  // request.
  Task<void> OnThread(std::function<void()> work) { return notifier_.Await(notifier_.Run(std::move(work))); }

  // Prepares the kernel for a lookup by `thread` that finds `directory` at `name` in `parent`, in case another mount
  // has moved it there (DirectoryMoves). The directory may have a new node id afterwards.
  Task<void> Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread);
  DirectoryMoves& moves() { return moves_; }
  void Forgotten(uint64_t node) {
    if (moves_.Forgotten(node)) notifier_.changed().WakeAll();
  }
  // Forgets the names cached in `inode`. Call it once the kernel has forgotten the inode under all its node ids.
  void Forgotten(InodeId inode) { cached_.Forget(inode); }

 private:
  // How long to wait for an expiry of names before assuming that it is blocked on the directory's lock. A create holds
  // that lock for less time, unless it is itself waiting for another mount.
  static constexpr Duration kNamesLocked = 50ms;

  // An expiry that is blocked for this long, while a change of the directory is unanswered, probably waits for that
  // change, and the change for another mount's expiry.
  static constexpr Duration kChangeTakes = 10ms;

  // An expiry of names that runs in the background.
  struct Expiry {
    InodeId directory;
    bool done = false, guards = false;
  };
  std::shared_ptr<Expiry> BeginExpiry(InodeId directory, std::string name);
  Task<void> RunExpiry(std::shared_ptr<Expiry> expiry, std::string name);
  void Guard(Expiry& expiry);
  // Returns once the kernel will no longer use `name` without asking, or if that is empty, any name of the directory.
  Task<void> StopUsingNames(InodeId directory, std::string name);
  Task<void> ExpireNames(InodeId directory);
  Task<bool> Expire(InodeId directory, std::vector<std::string> names);
  Duration TimeLeft(InodeId directory) const;
  void InheritNames();
  Task<DirectoryMoves::Step> PlanMove(uint64_t directory, uint64_t parent, std::string name, Walker walker);
  NotificationPtr BeginProbe(uint64_t directory);
  // Invalidates the inode's attributes and, if `pages_from` is given, its pages from that offset on.
  Task<void> DropInode(InodeId inode, std::optional<uint64_t> pages_from);
  Task<void> ExpireName(InodeId directory, std::string name);
  Task<void> WaitFor(Duration limit);  // waits for `limit`, or until the notifier reports a change

  MountFs& fs_;
  client::PendingInvalidations* invalidations_ = nullptr;
  bool names_ = false;  // the mount options allow the kernel to cache names
  bool expiry_works_ = false;
  Duration longest_name_{};
  KernelTraits kernel_;
  uint32_t asker_ = 0, copier_ = 0;  // the threads that sent the last request and the last copy_file_range
  SteadyTime copied_at_{};
  CachedNames cached_;
  std::unordered_set<InodeId> expiring_;     // directories whose names are being expired
  std::unordered_multiset<InodeId> guards_;  // a directory for each expiry that guards it
  SavedSet guarded_;
  AnsweredThreads answered_;
  DirectoryMoves moves_;
  Notifications doubts_;
  bool doubted_links_ = false;
  TaskGroup tasks_;
  Notifier notifier_;  // the last member, so that its threads end before the others are destroyed
};

}  // namespace shoal::fuse
