#include "metaserver/db/quiet_thread.h"

#include <sys/resource.h>
#include <unistd.h>

#include "common/os/system_calls.h"

namespace shoal::meta {
namespace {

constexpr int kQuietNice = 10;

}  // namespace

void LowerThreadPriority() { ::setpriority(PRIO_PROCESS, static_cast<id_t>(ThreadId()), kQuietNice); }

void QuietThread::Start(std::function<void()> run) {
  thread_ = std::thread([run = std::move(run)] {
    LowerThreadPriority();
    run();
  });
}

void QuietThread::Stop() {
  {
    std::lock_guard lock(mutex_);
    stop_ = true;
  }
  wake_.notify_all();
  if (thread_.joinable()) thread_.join();
}

bool QuietThread::stopping() const {
  std::lock_guard lock(mutex_);
  return stop_;
}

bool QuietThread::Rest(Duration duration) {
  std::unique_lock lock(mutex_);
  return !wake_.wait_for(lock, duration, [this] { return stop_; });
}

}  // namespace shoal::meta
