// AnsweredThreads: tracks threads that got a FUSE reply with a name or a file's last page, but may not have run since.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "common/rpc/rpc.h"
#include "fuse/proc/reader.h"
#include "fuse/state/cached_names.h"

namespace shoal::fuse {

// The kernel applies a FUSE reply, and starts its cache timeout, only when the requesting thread runs again. When it
// revalidates a cached name, it holds no lock meanwhile (fuse_dentry_revalidate() in Linux's fs/fuse/dir.c), so a late
// thread could undo an invalidation. This class lets the mount wait for such threads. Owner: KernelCaches; runs on the
// mount's event loop.
class AnsweredThreads {
 public:
  AnsweredThreads(EventLoop& loop, ProcessReader& reader, CachedNames& names)
      : loop_(loop), reader_(reader), names_(names) {}

  // Records that `thread` is about to get a reply with names in `directory` or with its permissions. The kernel may
  // cache the names for at most `timeout`.
  void Add(uint32_t thread, InodeId directory, Duration timeout);
  // Records that `thread` is about to get a reply with a page or the size of `file`. An earlier Add for the thread
  // stays in effect, because this may be the reply to a readahead, while the thread also waits for a name lookup.
  void AddPage(uint32_t thread, InodeId file);
  // Records that `thread` has sent a new request, which proves that it has processed its previous reply.
  void Heard(uint32_t thread) {
    if (!answers_.empty()) Settle(thread);
  }
  // Makes Await on directory `to` also wait for the threads that have an unprocessed reply about directory `from`. Call
  // it on a rename, which may move a name that one of those replies contains.
  void Follow(InodeId from, InodeId to);
  bool AnyIn(InodeId directory) const;
  // Whether Await also waits for threads that sleep on a page lock. Use kAwaited only if no page's unlocking depends on
  // the caller, or Await would deadlock.
  enum class Blocked { kSkipped, kAwaited };
  // Waits until each thread that got a FUSE reply about `inode` (a directory or a file) no later than `until` has run
  // again, and so has applied that reply to the kernel's caches. Gives up on a thread 10 s after its reply.
  Task<void> Await(InodeId inode, SteadyTime until = SteadyTime::max(), Blocked blocked = Blocked::kSkipped);

  // What /proc has shown of a thread after the reply `number`. By default it is runnable, and has not run.
  struct Sight {
    uint32_t thread = 0;
    uint64_t number = 0;
    bool may_wait_for_page = false;
    bool sleeps = false, blocked = false;
    std::optional<uint64_t> run_time;  // its CPU time in ns, if it was seen runnable
  };
  using Sights = std::vector<Sight>;

 private:
  struct Answer {
    bool IsIn(InodeId one) const { return one == directory || one == file || std::ranges::count(moved_to, one) > 0; }

    InodeId directory;
    std::vector<InodeId> moved_to;
    Duration timeout{};
    SteadyTime at{};
    std::optional<uint64_t> run_time;  // the thread's CPU time in ns when it was first seen runnable
    InodeId file{};
    bool blocked = false;  // the thread sleeps on a page lock; it is waited for again once it wakes
    uint64_t number = 0;   // of the thread's latest reply
  };
  template <typename Which>
  Sights Unseen(Which which) const;
  static bool HasRun(const Sight& sight, Answer& answer);
  void SettleThoseThatRan(const Sights& sights);
  void Settle(uint32_t thread);
  void Sweep();

  EventLoop& loop_;
  ProcessReader& reader_;
  CachedNames& names_;
  std::unordered_map<uint32_t, Answer> answers_;  // by thread
  uint64_t replies_ = 0;
  std::unique_ptr<EventLoop::Timer> sweep_;
};

}  // namespace shoal::fuse
