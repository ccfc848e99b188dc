// FunctionRef: somebody else's function, for as long as a call takes.
#pragma once

#include <functional>
#include <memory>
#include <type_traits>
#include <utility>

namespace shoal {

template <typename Signature>
class FunctionRef;

// What it refers to must live until the function that takes it has ended (for a coroutine: until it was awaited). So a
// lambda can stand in the call itself, where a std::function could not (task.h), and nothing is copied. A plain value.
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
