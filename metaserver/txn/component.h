// Component: a part of the metaserver that is started and stopped with it.
#pragma once

#include "common/base/result.h"
#include "common/base/task.h"

namespace shoal::meta {

// Core takes all components through one step before it begins the next: through the first two in the order of their
// construction (server/parts.h), through the last two in the opposite one. The last two come also where Start has
// failed or was never reached. A component is made on a plain thread; these calls and its destruction are on the
// namespace thread.
class Component {
 public:
  virtual ~Component() = default;
  // Registers methods with the driver, and callbacks with the components before it.
  virtual void Register() {}
  // Loads what it keeps in memory and starts background work. Requests are served only after all have started.
  virtual Task<Status> Start() { co_return Status(); }
  // Cancels timers and ends the waits that would keep anybody from stopping. No task runs between two of these calls.
  virtual void Interrupt() {}
  // Ends when its background work has.
  virtual Task<void> Stop() { co_return; }
};

}  // namespace shoal::meta
