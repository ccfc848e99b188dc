// FunctionRef: a non-owning reference to a callable, for use as a parameter.
#pragma once

#include <functional>
#include <memory>
#include <type_traits>
#include <utility>

namespace shoal {

template <typename Signature>
class FunctionRef;

// A non-owning reference to a callable, which is not copied. The callable must live until the function that takes the
// reference has returned (for a coroutine: has been awaited). A lambda that captures by reference can be written
// directly in an awaited call; for other lambdas see task.h.
template <typename R, typename... Args>
class FunctionRef<R(Args...)> {
 public:
  template <typename F>
  requires(!std::is_same_v<std::remove_cvref_t<F>, FunctionRef> && std::is_invocable_r_v<R, F&, Args...>)
      FunctionRef(F&& function)  // NOLINT(google-explicit-constructor): as std::function
      : object_(const_cast<void*>(static_cast<const void*>(std::addressof(function)))),
        call_([](void* object, Args... args) -> R {
          return std::invoke(*static_cast<std::remove_reference_t<F>*>(object), std::forward<Args>(args)...);
        }) {}
  R operator()(Args... args) const { return call_(object_, std::forward<Args>(args)...); }

 private:
  void* object_;
  R (*call_)(void*, Args...);
};

}  // namespace shoal
