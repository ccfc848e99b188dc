// Component: a part of the metaserver that is started and stopped with it.
#pragma once

#include "common/base/result.h"
#include "common/base/task.h"

namespace shoal::meta {

// A part of the metaserver with a life cycle. Core finishes each phase for all components before it begins the next.
// Register and Start run in construction order (server/parts.h), Interrupt and Stop in reverse. Interrupt and Stop are
// called even if Start failed or never ran. The constructor runs on a thread without an event loop; these four calls
// and the destructor run on the namespace thread.
class Component {
 public:
  virtual ~Component() = default;
  // Registers RPC methods with the driver, and callbacks with components that were constructed earlier.
  virtual void Register() {}
  // Loads the component's in-memory state and starts its background work. Requests are served only after all components
  // have started.
  virtual Task<Status> Start() { co_return Status(); }
  // Cancels timers and ends any waits that could block a component's Stop. All components are interrupted in one go,
  // with no task running in between.
  virtual void Interrupt() {}
  // Waits until the component's background work has ended.
  virtual Task<void> Stop() { co_return; }
};

}  // namespace shoal::meta
