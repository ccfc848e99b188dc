// Pin: keeps a file's InodeState in the engine's table.
#pragma once

#include <utility>

#include "client/state/core.h"

namespace shoal::client {

// Keeps a file's InodeState in the engine's table while the Pin exists. Code that suspends while it works on a file
// without a handle must hold one. Otherwise the engine could remove the state meanwhile, and a write or a lease recall
// would create a second one. When the last Pin is released, the state is removed if nothing else needs it.
//
// Owner: a coroutine or a component of the engine, which must not outlive Core. Use it only on the engine's event loop.
class Pin {
 public:
  Pin() = default;  // pins nothing
  Pin(Core& core, StatePtr state) : core_(&core), state_(std::move(state)) { ++state_->pins_; }
  Pin(Pin&& other) noexcept : core_(other.core_), state_(std::move(other.state_)) {}
  Pin& operator=(Pin&& other) noexcept {
    Release();
    core_ = other.core_;
    state_ = std::move(other.state_);
    return *this;
  }
  ~Pin() { Release(); }

  // Returns the pinned state, or null if the Pin is empty.
  const StatePtr& state() const { return state_; }
  // Releases the pin now instead of in the destructor.
  void Release() {
    const StatePtr state = std::move(state_);
    if (!state) return;
    --state->pins_;
    core_->DropIfUnused(state);
  }

 private:
  Core* core_ = nullptr;
  StatePtr state_;
};

}  // namespace shoal::client
