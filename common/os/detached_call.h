// DetachedCall: a call that may never return, such as one to a dead NFS server or name server.
#pragma once

#include <pthread.h>

#include <functional>
#include <memory>
#include <optional>

#include "common/base/event_loop.h"

namespace shoal {

// Runs `work` on a new thread with all signals blocked, or in the constructor if no thread can be created. The
// destructor detaches a call that is still running, so `work` must own all that it uses. Use the object from one
// thread.
class DetachedCall {
 public:
  explicit DetachedCall(std::function<void()> work);
  ~DetachedCall();
  DetachedCall(const DetachedCall&) = delete;
  DetachedCall& operator=(const DetachedCall&) = delete;

  // Waits up to `limit` for the call to end. Returns true if it has; `work` is destroyed by then.
  bool Await(Duration limit) const;

 private:
  struct Shared;
  static void* Run(void* shared);

  const std::shared_ptr<Shared> shared_;
  std::optional<pthread_t> thread_;
};

}  // namespace shoal
