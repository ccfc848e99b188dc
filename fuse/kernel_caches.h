// KernelCaches: makes the kernel forget what it has cached of this mount.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/state/leases.h"
#include "common/base/event_loop.h"
#include "common/base/under_way.h"
#include "common/rpc/rpc.h"
#include "fuse/answered_threads.h"
#include "fuse/cached_names.h"
#include "fuse/kernel_traits.h"
#include "fuse/path_walks.h"

namespace shoal::fuse {

class MountFs;

// The kernel caches attributes, names and pages as long as this client holds a lease; when one is recalled,
// notifications on /dev/fuse drop them.
//
// Names expire: the kernel asks for them again, and keeps those that are still true. It must not drop one that is in
// use: an open file would be called "(deleted)", and an overlay on top of this mount would get ESTALE for ever. Expiry
// waits for the lock of the directory, which a creation holds that may itself wait for another mount. Then all names of
// the mount are dropped at once, which waits for nothing, unless that would unmount something. Where either can't be
// done (KernelTraits), names get short timeouts, which a recall waits out.
//
// Dropping pages waits for requests that have them locked. So this has threads of its own, and the loop goes on
// answering. Owner: MountFs; on the loop. No errors: what the kernel does not know it has not cached.
class KernelCaches : public client::Caches {
 public:
  explicit KernelCaches(MountFs& fs);
  ~KernelCaches() override;
  // The kernel and the mount have agreed.
  void Start(int fd, KernelTraits kernel);
  void Inherit();
  // Tries expiry in a directory of the mount, given by its path. Until that has worked, names are waited out.
  // False: it could not be tried there.
  Task<bool> ProbeExpiry(std::string directory, bool is_kernel_root);
  // A thread has yet to come back from there.
  bool WaitsForKernel() const { return calls_ > 0; }
  // A request is about to fail that a crashed worker may have done: the kernel is made to forget what that would have
  // changed. It can do so only after the answer, so its next question for attributes waits for SettleDoubts.
  void DoubtName(uint64_t directory, const std::string& name);
  void DoubtContent(uint64_t node);
  bool HasDoubts() const { return !doubts_.empty(); }
  Task<void> SettleDoubts();
  // After the descriptor was cut: nothing waits any more.
  void Stop();
  // For how long the kernel may cache a name of which `thread` is about to be told, perhaps in a listing; 0: not at
  // all. It is taken back with the directory's lease.
  Duration MayCache(InodeId directory, const std::string& name, uint32_t thread, bool listed);
  // It asks for something else, so it has taken its last answer in.
  void Heard(uint32_t thread) { answered_.Heard(thread); }
  // The kernel forgets the name when `thread`, which has removed it, is told so and runs.
  void Removed(InodeId directory, const std::string& name, uint32_t thread);
  // The same for a rename. Whether the kernel takes a cached name along.
  bool Moved(InodeId from, const std::string& name, InodeId to, const std::string& new_name, bool exchange,
             uint32_t thread);
  // What the kernel caches there now expires before the lease is given up.
  bool IsExpiring(InodeId directory) const { return expiring_.contains(directory); }
  // Attributes and names of a directory were given in a listing, which the kernel takes in when its reader runs.
  void Listed(InodeId directory);

  Task<void> Drop(InodeId inode, bool directory) override;
  void Exposed(const client::Attr& last) override;

  // The file is opened for more than direct I/O, or mapped.
  void MayHavePages(InodeId file) { paged_.insert(file.value); }
  bool HasPages(InodeId file) const override { return paged_.contains(file.value); }
  // Kernels before Linux 7.2 may keep the pages that direct I/O, which goes past them, makes old. True: this is one,
  // and may have some of the file. Then DropOverwritten comes before the answer to the write.
  bool KeepsOverwritten(InodeId file) const { return kernel_.keeps_overwritten && HasPages(file); }
  // Drops the pages of that range, and waits until they are gone; what was stored into them is written out.
  Task<void> DropOverwritten(InodeId file, uint64_t offset, uint64_t length);
  // The same before the answer to a write(2) that the kernel has put into its pages at a wrong place.
  Task<void> DropMisplaced(InodeId file, uint64_t offset, uint64_t length);
  // Tells the kernel that the file has at least this size.
  void Extend(InodeId file, uint64_t size);
  // The same, and waits for a moment. False: the kernel may not have it yet, as a write has locked the last page.
  Task<bool> ExtendNow(InodeId file, uint64_t size);

  // All names, those in use, too: they are looked up again. False: the kernel can't, or something is mounted inside
  // this mount, and the kernel would unmount it with the name that leads there.
  bool DropNames();
  // Returns when the names that the kernel has cached in the directory until now have timed out.
  Task<void> OutwaitNames(InodeId directory);
  // Expires the names that were cached in reliance on DropNames.
  Task<void> ShortenNames();
  // Runs what may wait for answers of the loop, and waits for it.
  Task<void> OnThread(std::function<void()> work);

  // `thread` has asked for the name and is about to be told that it is this directory. The kernel knows a directory by
  // one name. If another mount has changed that, the old one goes first; if something there is in use, the kernel takes
  // it along to the new one. Where it can't (ESTALE), the directory gets a new number.
  Task<void> Place(InodeId directory, uint64_t parent, std::string name, uint32_t thread);
  // The same without waiting; false: it must be looked up.
  bool PlacedNow(InodeId directory, uint64_t parent, const std::string& name);
  // Those between two directories. The kernel takes no directory along meanwhile.
  UnderWay& renames() { return renames_; }
  // The kernel has made or moved it itself.
  void Placed(InodeId directory, uint64_t parent, std::string_view name);
  void Renamed(InodeId inode, uint64_t parent, std::string_view name);
  // The kernel has removed it itself. It refuses such a directory for as long as anybody holds it (S_DEAD), so one that
  // comes back from the trash gets a new number.
  void Died(InodeId inode);
  // A directory and its ancestors, as far as the kernel was told of them; and the name of one of them.
  std::vector<uint64_t> LineOf(uint64_t directory) const;
  std::string NameOf(uint64_t directory) const;
  // The kernel has not used an answer with this number. If the name had another inode before, it now asks again.
  void Declined(uint64_t node);
  void Forgotten(uint64_t node) {
    if (places_.erase(node)) changed_.WakeAll();
    paged_.erase(node);
    dead_.erase(node);
  }
  // By whatever number.
  void Forgotten(InodeId inode) { cached_.Forget(inode); }

 private:
  static constexpr Duration kNamesLocked = 50ms;  // so long no creation takes that waits for nobody here

  struct Call {
    uint64_t node = 0;
    int64_t offset = 0, length = 0;  // as FUSE_NOTIFY_INVAL_INODE: -1: no pages; length 0: to the end
    std::string name;                // not empty: of an entry of the directory `node`
    std::vector<std::string> names;  // not empty: they expire in the directories `nodes`
    std::vector<uint64_t> nodes;
    uint64_t size = 0;           // not 0: of Extend
    std::function<void()> work;  // of OnThread
    bool known = true;           // false: the kernel did not know the inode, or one of `names`
    bool done = false;           // on the loop
  };
  using CallPtr = std::shared_ptr<Call>;
  static bool AreDone(const std::vector<CallPtr>& calls);
  CallPtr Begin(Call what);
  CallPtr BeginSize(InodeId file, uint64_t size);
  CallPtr BeginPages(uint64_t node, int64_t offset, int64_t length);
  // Both: false: the kernel was told of the inode and does not know it yet, so there was nothing to drop.
  Task<bool> DropPages(InodeId inode);
  bool DropAttributes(InodeId directory);
  Task<void> ExpireNames(InodeId directory);
  Task<void> Expire(InodeId directory, std::vector<std::string> names);
  Duration TimeLeft(InodeId directory) const;
  void SendNewEpoch() const;
  void InheritNames();
  void InheritPlaces();
  enum class Move { kNone, kTry, kRefused };
  Task<Move> PlanMove(uint64_t directory, uint64_t parent, std::string name, uint32_t thread);
  bool HasAttemptLeft(uint32_t thread) const;
  Task<bool> CanMove(uint64_t directory, uint32_t thread);
  Task<Move> CheckMove(uint64_t directory, uint32_t thread);
  struct Spot;
  CallPtr BeginProbe(const Spot& spot);
  bool BeginAroundWaiting(InodeId inode, std::vector<CallPtr>* calls, std::vector<CallPtr>* locked);
  void BeginAround(InodeId inode, const std::vector<int64_t>& pages, std::vector<CallPtr>* calls,
                   std::vector<CallPtr>* locked);
  Task<void> WaitFor(Duration limit);  // or for any change
  Task<void> WaitFor(const std::vector<CallPtr>& calls, Duration limit);
  void Work();
  void Notify(Call& call) const;
  std::unique_ptr<EventLoop::Timer> WakeLater(
      bool* late);  // sets it when what is dropped must be locked, and wakes who waits

  MountFs& fs_;
  int fd_ = -1;
  bool names_ = false;  // the options let it cache some
  bool expiry_works_ = false;
  Duration longest_name_{};
  SteadyTime inherited_until_{};  // a predecessor may have lent names until then
  KernelTraits kernel_;
  SavedSet paged_;  // files, by number
  CachedNames cached_;
  std::unordered_set<InodeId> expiring_;  // directories
  AnsweredThreads answered_;
  InodeId listed_;  // the directory listed last, and when
  SteadyTime listed_at_{};
  struct Spot {
    uint64_t parent = 0;
    std::string name;
    Record record;
    bool moving = false;  // the kernel was asked to move it here, and may have failed
    CallPtr probe{};      // follows that attempt; null if the kernel has declined
  };
  std::unordered_map<uint64_t, Spot> places_;  // of directories, by number
  SavedSet dead_;                              // directories, by number
  UnderWay renames_;
  PathWalks walks_;
  std::vector<CallPtr> doubts_;
  bool doubted_links_ = false;
  size_t calls_ = 0;  // that are not done
  WaitList changed_;
  std::shared_ptr<bool> alive_;

  std::mutex mutex_;  // guards what follows
  std::condition_variable work_;
  std::deque<CallPtr> queue_;
  std::vector<std::thread> threads_;
  size_t idle_ = 0;
  bool stop_ = false;
};

}  // namespace shoal::fuse
