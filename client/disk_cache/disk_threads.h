// DiskThreads: a WorkQueue for a disk that may hang for ever.
#pragma once

#include <memory>
#include <vector>

#include "common/base/clock.h"
#include "common/base/work_queue.h"

namespace shoal::client {

// Jobs begin in order. It can end while a job is stuck, so a job must own all that it uses. Callers
// bound the queue. Owner: BlockStore; called on its loop. No errors: without a thread the disk seems to hang.
class DiskThreads {
 public:
  DiskThreads(EventLoop& loop, size_t most_threads);
  ~DiskThreads() { Stop(); }

  // Calls `work` on a thread, and `done` with its result on the loop; after Stop, neither.
  template <typename Work, typename Done>
  void Run(Work work, Done done) {
    Add([work = std::move(work), done = std::move(done)]() mutable -> Callback {
      return [result = work(), done = std::move(done)]() mutable { done(std::move(result)); };
    });
  }
  // For how long jobs have been waiting without any of them ending.
  Duration Silence() const { return added_ == ended_ ? Duration() : Now() - moved_; }
  // With one thread: waits for the jobs so far. False: the Silence has reached `timeout`, or `longest` is over.
  Task<bool> Drain(Duration timeout, Duration longest);
  void Stop();

 private:
  using Job = std::move_only_function<Callback()>;
  struct Shared;
  void Add(Job job);
  static void Serve(const std::shared_ptr<Shared>& shared, Job job);

  EventLoop& loop_;
  const size_t most_threads_;
  const std::shared_ptr<Shared> shared_;
  std::unique_ptr<WorkQueue> threads_;  // from the first job on
  std::vector<Job> unstarted_;          // while no thread can be made
  uint64_t added_ = 0, ended_ = 0;
  std::chrono::steady_clock::time_point moved_{};
  WaitList progress_;
};

}  // namespace shoal::client
