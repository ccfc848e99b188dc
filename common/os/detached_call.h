// DetachedCall: a call that may never return, such as one to a dead NFS server or name server.
#pragma once

#include <pthread.h>

#include <functional>
#include <memory>
#include <optional>

#include "common/base/event_loop.h"

namespace shoal {

// Runs `work` on a thread of its own, which takes no signals; if none can be made, at once. The destructor leaves a
// running call behind, so `work` must own all that it uses. One thread.
class DetachedCall {
 public:
  explicit DetachedCall(std::function<void()> work);
  ~DetachedCall();
  DetachedCall(const DetachedCall&) = delete;
  DetachedCall& operator=(const DetachedCall&) = delete;

  // Whether it has ended within that time. `work` is destroyed by then.
  bool Await(Duration limit) const;

 private:
  struct Shared;
  static void* Run(void* shared);

  const std::shared_ptr<Shared> shared_;
  std::optional<pthread_t> thread_;
};

}  // namespace shoal
