// Pin: keeps a file's InodeState in the engine's table.
#pragma once

#include <utility>

#include "client/state/core.h"

namespace shoal::client {

// Code that waits while it works on a file without a handle holds a Pin. Otherwise the engine could drop the file's
// state meanwhile, and a write or a recall would make a second one. When the last Pin ends, the engine drops the state
// if nothing else needs it.
//
// Owner: a coroutine or a part of the engine, which Core outlives; on the engine's loop. No errors.
class Pin {
 public:
  Pin() = default;  // holds nothing
  Pin(Core& core, StatePtr state) : core_(&core), state_(std::move(state)) { ++state_->pins_; }
  Pin(Pin&& other) noexcept : core_(other.core_), state_(std::move(other.state_)) {}
  Pin& operator=(Pin&& other) noexcept {
    Release();
    core_ = other.core_;
    state_ = std::move(other.state_);
    return *this;
  }
  ~Pin() { Release(); }

  // Null if this holds nothing.
  const StatePtr& state() const { return state_; }
  // Ends the pin before its scope does.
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
