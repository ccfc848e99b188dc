// RenameSources: keeps rename(2) from reporting success for a file that another mount has moved.
#pragma once

#include <cstdint>
#include <memory>
#include <ranges>
#include <string>
#include <unordered_map>
#include <vector>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "common/rpc/rpc.h"
#include "fuse/kernel/notifier.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

class MountFs;

// rename(2) looks up its source and then its target, and succeeds without a request if both are one inode (vfs_rename
// in Linux's fs/namei.c). They seem to be if another mount has moved the file there between the two lookups. So the
// kernel must not find an inode under a new name while a rename may hold that inode under a name that is gone.
//
// A LOOKUP does not say which system call it serves. But a rename keeps both directories locked from before its first
// lookup to its end, and sends neither GETATTR nor OPEN in between. So a name that the kernel was told is a possible
// source until one of these has happened:
//  - Somebody else has had the directory's lock. The mount asks for it by Notifier::Barrier.
//  - The thread that asked for the name has gone on to something else. That does not help for threads in other pid
//    namespaces, which all have the id 0, or for names that the kernel has cached.
//
// While such a name is gone, a lookup that finds its inode is answered with a placeholder: a node id of its own, with
// the inode's attributes. A rename then sends its request, and the metaserver decides. Any request about a placeholder
// fails with ESTALE, so that other system calls walk their path again, and find the real inode.
//
// Owned by MountFs, and used on the mount's event loop. No function fails.
class RenameSources {
 public:
  enum class Answer {
    kInode,
    // Fail the lookup with ESTALE. The kernel starts the system call again, but only once. A rename then finds its
    // source missing, even with RENAME_NOREPLACE, for which a placeholder means EEXIST.
    kStale,
    kPlaceholder,
  };

  explicit RenameSources(MountFs& fs) : fs_(fs) {}
  // Takes over the possible sources of the mount's previous worker process, which may have answered only the first
  // lookup of a rename.
  void Inherit();

  // Decides how to answer `thread`, whose lookup of `name` has found `attr`.
  Task<Answer> Found(const client::Cred& cred, InodeId parent, const std::string& name, const client::Attr& attr,
                     uint32_t thread);
  // Records that `thread` is being told that `name` does not exist.
  void Missing(InodeId parent, const std::string& name, uint32_t thread);
  // Returns the node id for a placeholder of `inode` in `parent`. `unique` is the id of the request that it answers.
  uint64_t NewPlaceholder(InodeId parent, InodeId inode, uint64_t unique);
  static bool IsPlaceholder(uint64_t node) { return node >= kFirstPlaceholder; }
  // Records that the kernel has sent a request about this placeholder.
  void Used(uint64_t placeholder);
  void Forgotten(uint64_t placeholder) { placeholders_.erase(placeholder); }

  // Count the unanswered requests for which the kernel may have locked a directory. Began returns that directory, or no
  // id for other requests; pass it to Ended with the answer.
  InodeId Began(uint32_t opcode, uint64_t node);
  void Ended(InodeId directory) {
    if (directory && --lockers_[directory] == 0) lockers_.erase(directory);
  }
  // Records that `thread` has sent a request that no rename sends between its lookups.
  void WentOn(uint32_t thread);
  // Records that a request to remove or rename a name, which is not answered yet, holds the lock of `directory`.
  void Locked(InodeId directory);
  // Records cached names that other mounts may change although the kernel has not expired them. A rename may have had
  // their directory's lock all along.
  void Unexpired(InodeId directory, const std::vector<std::pair<std::string, InodeId>>& names);
  void Stop();

 private:
  // Above the ids that Nodes gives to renumbered directories.
  static constexpr uint64_t kFirstPlaceholder = 0xffff8ull << 44;

  // The possible sources in one directory that one barrier clears.
  struct Batch {
    InodeId directory;
    std::vector<InodeId> inodes;  // the keys in `unowned_` of its names
    SteadyTime sent{};            // 0 while names may still join
    NotificationPtr barrier;
    bool overtaken = false;  // the lock is known by other means to have changed hands

    bool IsOver() const { return overtaken || (barrier && barrier->done); }
  };
  using BatchPtr = std::shared_ptr<Batch>;
  struct Source {
    InodeId directory;
    std::string name;
    InodeId inode{};
    uint64_t serial = 0;  // orders sources and placeholders
    BatchPtr batch{};     // null for the name of a thread that has not been idle since
    InodeId not_into{};   // a directory whose lock has changed hands since, so that it has no target of this source
    std::shared_ptr<Record> saved{};  // for the next worker process

    bool Is(InodeId parent, const std::string& other) const { return directory == parent && name == other; }
    bool IsOver() const { return !inode || (batch && batch->IsOver()); }
  };
  // A thread's last two names. The kernel may look a rename's target up twice, if it has an outdated entry for it.
  struct Thread {
    Source last, before;
    bool is_retrying = false;  // its system call may have been started again after kStale
    bool is_idle = false;      // it has looked nothing up since the last sweep
  };
  struct Placeholder {
    InodeId directory, inode;
    uint64_t serial = 0;
  };

  Thread& Asks(uint32_t thread, InodeId parent, const std::string& name);
  Source NewSource(InodeId directory, const std::string& name, InodeId inode);
  void AddUnowned(Source source);
  const BatchPtr& OpenBatch(InodeId directory);
  auto ClosedIn(InodeId directory) const {
    const auto [begin, end] = closed_.equal_range(directory);
    return std::ranges::subrange(begin, end) | std::views::values;
  }
  std::vector<Source> SourcesOf(InodeId inode, InodeId parent, const std::string& name, uint32_t thread);
  Task<bool> HasMoved(const client::Cred& cred, const Source& source, InodeId parent, const std::string& name,
                      client::Attr attr);
  Task<bool> StaysLocked(BatchPtr batch);
  void SendBarrier(BatchPtr batch);
  void SendBarrierIfHarmless(BatchPtr batch);
  void SweepSoon();
  void Sweep();

  MountFs& fs_;
  uint64_t serial_ = 0;
  std::unordered_map<uint32_t, Thread> threads_;
  std::unordered_map<InodeId, std::vector<Source>> unowned_;  // names that any thread may hold, by inode
  std::unordered_map<InodeId, BatchPtr> open_;                // batches without a barrier, by directory
  std::unordered_multimap<InodeId, BatchPtr> closed_;
  std::unordered_map<InodeId, size_t> lockers_;  // number of unanswered requests, by directory
  std::unordered_map<uint64_t, Placeholder> placeholders_;
  std::unique_ptr<EventLoop::Timer> sweep_;
  bool stopped_ = false;
};

}  // namespace shoal::fuse
