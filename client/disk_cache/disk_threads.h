// DiskThreads: a WorkQueue for a disk that may hang for ever.
#pragma once

#include <memory>
#include <vector>

#include "common/base/clock.h"
#include "common/base/work_queue.h"

namespace shoal::client {

// Runs disk jobs on threads, starting them in order. This object may be destroyed while a job is stuck, so a job must
// own all that it uses. Callers must limit the queue's length.
// Owner: BlockStore; called on its loop. No errors: if no thread can be created, jobs wait as on a hung disk.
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
  // Returns how long jobs have been pending without any of them finishing; zero if none is pending.
  Duration Silence() const { return added_ == ended_ ? Duration() : Now() - moved_; }
  // Waits for the jobs added so far. Returns false if no job finishes for `timeout`, or after `longest` in total.
  // Requires that there is only one thread.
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
  std::unique_ptr<WorkQueue> threads_;  // created for the first job
  std::vector<Job> unstarted_;          // jobs that wait because no thread could be created
  uint64_t added_ = 0, ended_ = 0;
  std::chrono::steady_clock::time_point moved_{};
  WaitList progress_;
};

}  // namespace shoal::client
