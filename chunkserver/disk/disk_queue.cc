#include "chunkserver/disk/disk_queue.h"

#include <algorithm>

namespace shoal {

void DiskQueue::Push(Job job) {
  {
    std::lock_guard lock(mutex_);
    ++size_;
    if (job.entrance.priority == Priority::kClient) {
      Enter(std::move(job));
    } else {
      held_back_.push_back(std::move(job));
      AdmitBackground();
    }
  }
  threads_.Wake();
}

void DiskQueue::Enter(Job job) {
  Line& line = lines_[job.entrance.chunk];
  job.entered = Now();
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
    Job& next = line.waiting.front();
    if (line.running > 0 && (line.access != Access::kRead || next.entrance.access != Access::kRead)) return;
    ++line.running;
    line.access = next.entrance.access;
    const DiskMeter::Time entered = next.entered;
    threads_.Add(entered, [this, job = std::move(next)]() mutable {
      std::exchange(job.work, nullptr)();
      Leave(job.entrance);
    });
  }
}

// Nobody is woken: this thread looks for work next.
void DiskQueue::Leave(const Entrance& entrance) {
  std::lock_guard lock(mutex_);
  --size_;
  if (entrance.priority == Priority::kBackground) --background_;
  Line& line = lines_.at(entrance.chunk);
  --line.running;
  Advance(line);
  if (line.running == 0) lines_.erase(entrance.chunk);
  AdmitBackground();
}

}  // namespace shoal
