#include "chunkserver/disk/disk_queue.h"

#include <algorithm>

#include "chunkserver/disk/disk_scheduler.h"

namespace shoal {

static size_t SyncDepthFor(size_t depth) { return std::max<size_t>(2, depth); }

DiskQueue::DiskQueue(size_t limit, size_t depth, DiskMeter* meter)
    : limit_(limit),
      depth_(depth),
      meter_(meter),
      scheduler_(std::make_unique<DiskScheduler>(depth, SyncDepthFor(depth))),
      threads_("disk", limit, depth, EventLoop::kDefaultSpin),
      syncs_("disk-sync", limit, SyncDepthFor(depth), EventLoop::kDefaultSpin, meter) {}

// Each pool's threads push work to the other pool, so finish both before either is destroyed.
DiskQueue::~DiskQueue() {
  threads_.Finish();
  syncs_.Finish();
}

bool DiskQueue::Refuses(const Requester& who, Priority priority) {
  if (!overloaded()) return false;
  if (priority == Priority::kBackground) return true;
  const MutexLock lock(mutex_);
  return size_ >= 2 * limit_ + depth_ ? scheduler_->HasJobs(who) : scheduler_->HasLongestList(who);
}

bool DiskQueue::OthersRead(const Requester& who) {
  const MutexLock lock(mutex_);
  return scheduler_->OthersRead(who, Now());
}

void DiskQueue::Push(DiskJob job) {
  {
    const MutexLock lock(mutex_);
    if (job.access != Access::kSync) ++size_;
    if (job.background) {
      held_back_.push_back(std::move(job));
      AdmitBackground();
    } else {
      Enter(std::move(job));
    }
    StartJobs();
  }
  if (threads_.size() > 0) threads_.Wake();
  if (syncs_.size() > 0) syncs_.Wake();
}

void DiskQueue::Enter(DiskJob job) {
  const DiskMeter::Time now = job.entered = Now();
  scheduler_->Enter(job, now);
  if (job.access == Access::kSync) return scheduler_->Add(std::move(job), now);
  Line& line = lines_[job.chunk];
  line.waiting.push_back(std::move(job));
  Advance(line);
}

void DiskQueue::AdmitBackground() {
  const bool alone = size_ == background_ + held_back_.size();
  const size_t share = std::max<size_t>(1, depth_ / (alone ? 2 : 8));
  for (; !held_back_.empty() && background_ < share; held_back_.pop_front()) {
    ++background_;
    Enter(std::move(held_back_.front()));
  }
}

void DiskQueue::Advance(Line& line) {
  for (; !line.waiting.empty(); line.waiting.pop_front()) {
    DiskJob& next = line.waiting.front();
    if (line.running > 0 && (line.access != Access::kRead || next.access != Access::kRead)) return;
    ++line.running;
    line.access = next.access;
    scheduler_->Add(std::move(next), Now());
  }
}

// Hands every job that may start now to its thread pool. The caller must wake the threads.
void DiskQueue::StartJobs() {
  const bool was_kept = scheduler_->kept_until().has_value();
  const DiskMeter::Time now = Now();
  while (std::optional<DiskJob> next = scheduler_->Next(now)) {
    WorkQueue& threads = next->access == Access::kSync ? syncs_ : threads_;
    const DiskMeter::Time entered = next->entered;
    threads.Add(entered, [this, job = std::move(*next)]() mutable { Run(job); });
  }
  if (was_kept && !scheduler_->kept_until()) slot_released_.NotifyAll();
}

void DiskQueue::Run(DiskJob& job) {
  // Time reads and writes here, not in their thread pool: the pool would also count the time that this thread waits in
  // Leave. Sync jobs are timed by their own pool, syncs_.
  DiskMeter* const meter = job.access == Access::kSync ? nullptr : meter_;
  const DiskMeter::Time began = meter ? meter->Begin() : job.entered;
  std::exchange(job.work, nullptr)();
  if (meter) meter->End(job.entered, began);
  Leave(job);
}

// Ends `job` and starts the jobs that it held up. Wakes only the other thread pool, because this thread looks for work
// in its own pool next.
void DiskQueue::Leave(const DiskJob& job) {
  const bool sync = job.access == Access::kSync;
  MutexLock lock(mutex_);
  const bool kept = scheduler_->End(job, Now());
  const auto until = scheduler_->kept_until();
  if (!sync) {
    --size_;
    if (job.background) --background_;
    Line& line = lines_.at(job.chunk);
    --line.running;
    Advance(line);
    if (line.running == 0) lines_.erase(job.chunk);
    AdmitBackground();
  }
  StartJobs();
  if (kept) {
    // The scheduler is keeping the disk free for this client's next request. Wait until that request arrives, and start
    // other clients' jobs if it does not come in time.
    if (syncs_.size() > 0) syncs_.Wake();
    while (scheduler_->kept_until() == until && slot_released_.WaitUntil(lock, *until)) continue;
    if (scheduler_->kept_until() == until) StartJobs();
  }
  lock.Unlock();
  if (WorkQueue& others = sync ? threads_ : syncs_; others.size() > 0) others.Wake();
}

}  // namespace shoal
