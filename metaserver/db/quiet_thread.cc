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
    const MutexLock lock(mutex_);
    stop_ = true;
  }
  wake_.NotifyAll();
  if (thread_.joinable()) thread_.join();
}

bool QuietThread::stopping() const {
  const MutexLock lock(mutex_);
  return stop_;
}

bool QuietThread::Rest(Duration duration) {
  MutexLock lock(mutex_);
  const auto deadline = CondVar::After(duration);
  while (!stop_ && wake_.WaitUntil(lock, deadline)) continue;
  return !stop_;
}

}  // namespace shoal::meta
