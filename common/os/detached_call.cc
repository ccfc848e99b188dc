#include "common/os/detached_call.h"

#include <csignal>
#include <utility>

#include "common/base/mutex.h"

namespace shoal {

struct DetachedCall::Shared {
  std::function<void()> work;
  std::shared_ptr<Shared> self;  // keeps this alive until the new thread takes the reference
  Mutex mutex;
  CondVar ended;
  bool done SHOAL_GUARDED_BY(mutex) = false;
};

DetachedCall::DetachedCall(std::function<void()> work) : shared_(std::make_shared<Shared>()) {
  shared_->work = std::move(work);
  shared_->self = shared_;
  sigset_t all, before;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, &before);
  if (pthread_t thread{}; pthread_create(&thread, nullptr, Run, shared_.get()) == 0) thread_ = thread;
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (!thread_) Run(shared_.get());
}

DetachedCall::~DetachedCall() {
  if (!thread_) return;
  if (Await({})) pthread_join(*thread_, nullptr);
  else pthread_detach(*thread_);
}

void* DetachedCall::Run(void* shared) {
  const std::shared_ptr<Shared> call = std::move(static_cast<Shared*>(shared)->self);
  std::exchange(call->work, nullptr)();
  const MutexLock lock(call->mutex);
  call->done = true;
  call->ended.NotifyAll();
  return nullptr;
}

bool DetachedCall::Await(Duration limit) const {
  MutexLock lock(shared_->mutex);
  if (shared_->done || limit <= Duration{}) return shared_->done;
  const auto deadline = CondVar::After(limit);
  while (!shared_->done && shared_->ended.WaitUntil(lock, deadline)) continue;
  return shared_->done;
}

}  // namespace shoal
