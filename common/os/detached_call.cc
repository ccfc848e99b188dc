#include "common/os/detached_call.h"

#include <condition_variable>
#include <csignal>
#include <mutex>
#include <utility>

namespace shoal {

struct DetachedCall::Shared {
  std::function<void()> work;
  std::shared_ptr<Shared> self;  // keeps this alive until the new thread takes the reference
  std::mutex mutex;              // guards `done`
  std::condition_variable ended;
  bool done = false;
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
  const std::lock_guard lock(call->mutex);
  call->done = true;
  call->ended.notify_all();
  return nullptr;
}

bool DetachedCall::Await(Duration limit) const {
  std::unique_lock lock(shared_->mutex);
  return shared_->done ||
         (limit > Duration{} && shared_->ended.wait_for(lock, limit, [this] { return shared_->done; }));
}

}  // namespace shoal
