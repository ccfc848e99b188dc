// ProcessReader: reads about other processes on behalf of the mount's event loop.
#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>
#include <utility>

#include "common/base/event_loop.h"
#include "common/base/work_queue.h"
#include "fuse/proc/system_call.h"

namespace shoal::fuse {

// A read of /proc/PID can wait for the mount. It waits for the process's execve(2), which waits for the answer to a
// FLUSH, and for its memory map's lock, which a page fault may hold. From Linux 6.16 on, the reader may also become the
// last user of an exiting process's memory, and then has to write its mappings back. So this class runs each read on a
// thread of its own, with a time limit, and the caller states the safe answer for when that passes.
//
// Owner: MountFs; called on the mount's event loop, which must outlive it. Destroy it only after the FUSE connection is
// cut, since it waits for the reads that have begun. Reports no errors.
class ProcessReader {
 public:
  static constexpr Duration kTimeLimit = 1s;
  static constexpr size_t kMaxThreads = 256;

  explicit ProcessReader(EventLoop& loop);

  // Returns what `read` returns, or `unknown` if that takes longer than `limit`. `read` may go on after that, so it
  // must own all that it uses.
  template <typename T, typename Read>
  Task<T> Ask(T unknown, Read read, Duration limit = kTimeLimit) {
    OneShot<T> answer(loop_);
    const auto set = [&answer](T value) { answer.Set(std::move(value)); };
    AskThen(std::move(unknown), std::move(read), set, limit);
    co_return co_await answer;
  }
  // Like Ask, but passes the answer to `use`, later and on the loop, unless this object is destroyed first.
  template <typename T, typename Read, typename Use>
  void AskThen(T unknown, Read read, Use use, Duration limit = kTimeLimit) {
    const auto found = std::make_shared<T>(unknown);
    Begin([found, read = std::move(read)] { *found = read(); },
          [found, unknown = std::move(unknown), use = std::move(use)](bool in_time) mutable {
            use(std::move(in_time ? *found : unknown));
          },
          limit);
  }

  // Returns the system call in which `thread` waits for its FUSE request, as far as that is known.
  Task<SystemCall> CallOf(uint32_t thread);

 private:
  using End = std::move_only_function<void(bool in_time)>;
  struct Question {
    End end;
    std::unique_ptr<EventLoop::Timer> limit;
  };
  void Begin(Callback read, End end, Duration limit);
  void Finish(uint64_t number, bool in_time);

  EventLoop& loop_;
  WorkQueue threads_;
  uint64_t asked_ = 0;
  // The unanswered questions, by number. They are destroyed before `threads_`, which then skips their reads.
  std::unordered_map<uint64_t, std::shared_ptr<Question>> open_;
};

}  // namespace shoal::fuse
