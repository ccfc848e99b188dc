// AnsweredThreads: the threads that were given a name or a file's last page, and may not have taken it in yet.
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
#include "fuse/state/cached_names.h"

namespace shoal::fuse {

// The kernel takes an answer in, and starts its timeout, only when the asking thread runs. For a name that it knows, it
// holds no lock meanwhile (fuse_dentry_revalidate() in Linux's fs/fuse/dir.c). Owner: KernelCaches; on the loop.
class AnsweredThreads {
 public:
  AnsweredThreads(EventLoop& loop, CachedNames& names) : loop_(loop), names_(names) {}

  // The thread is about to get names of the directory, for `timeout` at most, or its permissions.
  void Add(uint32_t thread, InodeId directory, Duration timeout);
  // The same for a page or the size of the file. If that was read ahead, the thread may be waiting for a name, too.
  void AddPage(uint32_t thread, InodeId file);
  // It asks for something else, so it has run.
  void Heard(uint32_t thread) {
    if (!answers_.empty()) Settle(thread);
  }
  // A rename takes a name along, perhaps one that they were told of.
  void Follow(InodeId from, InodeId to);
  bool AnyIn(InodeId directory) const;
  // What becomes of the threads that sleep on a page's lock. No locked page may be waiting for a caller that awaits
  // them.
  enum class Blocked { kSkipped, kAwaited };
  // Ends when those of the directory or file have run, as far as they were answered by `until`.
  Task<void> Await(InodeId inode, SteadyTime until = SteadyTime::max(), Blocked blocked = Blocked::kSkipped);

 private:
  struct Answer {
    bool IsIn(InodeId one) const { return one == directory || one == file || std::ranges::count(moved_to, one) > 0; }

    InodeId directory;
    std::vector<InodeId> moved_to;
    Duration timeout{};
    SteadyTime at{};
    std::optional<uint64_t> run_time;  // when it was first seen to want a processor
    InodeId file{};
    bool blocked = false;  // on the lock of a page: it counts again when it wakes
  };
  static bool HasRun(uint32_t thread, Answer& answer);
  void Settle(uint32_t thread);
  template <typename Which>
  void SettleThoseThatRan(Which which);
  void Sweep();

  EventLoop& loop_;
  CachedNames& names_;
  std::unordered_map<uint32_t, Answer> answers_;  // by thread
  std::unique_ptr<EventLoop::Timer> sweep_;
};

}  // namespace shoal::fuse
