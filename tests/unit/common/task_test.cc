// Tests each form of co_await that common/base/task.h allows: every object must be destroyed exactly once, and must
// live as long as the awaited coroutine needs it.
#include "common/base/task.h"

#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <set>
#include <string>

#include "common/base/function_ref.h"
#include "common/base/result.h"

namespace shoal {
namespace {

// The addresses of the live Counted objects, and how often one was used or destroyed after its destruction.
std::set<const void*> alive;
int dead_used;

// An int wrapper that tracks its lifetime in the globals `alive` and `dead_used`, to reveal leaks and use after
// destruction.
class Counted {
 public:
  explicit Counted(int value) : value_(value) { alive.insert(this); }
  Counted(const Counted& other) : value_(other.value()) { alive.insert(this); }
  Counted& operator=(const Counted& other) {
    value_ = other.value();
    return *this;
  }
  ~Counted() { dead_used += alive.erase(this) == 0; }
  int value() const {
    dead_used += !alive.contains(this);
    return value_;
  }

 private:
  int value_;
};

std::deque<std::coroutine_handle<>> suspended;

struct Pause {
  bool suspends;
  bool await_ready() const noexcept { return !suspends; }
  void await_suspend(std::coroutine_handle<> h) { suspended.push_back(h); }
  void await_resume() const noexcept {}
};
bool suspends;

Task<Counted> Make(int value) {
  co_await Pause{suspends};
  co_return Counted(value);
}
Task<Result<Counted>> TryMake(int value) {
  co_await Pause{suspends};
  if (value < 0) co_return Fail(ErrorCode::kIo, std::string(100, 'x'));
  co_return Counted(value);
}
Task<Status> Check(const Counted& counted) {
  co_await Pause{suspends};
  if (counted.value() < 0) co_return Fail(ErrorCode::kIo, std::string(100, 'x'));
  co_return Status();
}
Task<int> ByReference(const Counted& counted) {
  co_await Pause{suspends};
  co_return counted.value();
}
Task<int> ByValue(Counted counted) {
  co_await Pause{suspends};
  co_return counted.value();
}
Task<int> Calls(FunctionRef<int(int)> function) {
  co_await Pause{suspends};
  co_return function(1);
}
struct Object {
  Counted counted{0};
  Task<int> Add(int value) {
    co_await Pause{suspends};
    co_return counted.value() + value;
  }
};

// A coroutine that uses one form of co_await. It returns `value`; if `value` is negative, it may instead return the
// error of a coroutine that it awaits.
using Form = Task<Result<int>> (*)(int value);
struct NamedForm {
  const char* name;
  Form form;
};

constexpr NamedForm kForms[] = {
    {"Result",
     [](int value) -> Task<Result<int>> {
       Counted made = co_await Make(value);
       made = co_await Make(value);
       (void)co_await Make(value);
       co_return made.value();
     }},
    {"NamedArguments",
     [](int value) -> Task<Result<int>> {
       Counted named(value);
       int sum = co_await ByReference(named);
       sum += co_await ByValue(named);
       sum += co_await ByValue(std::move(named));  // NOLINT(performance-move-const-arg)
       co_return sum / 3;
     }},
    {"TemporaryArguments",
     [](int value) -> Task<Result<int>> {
       int sum = co_await ByReference(Counted(value));
       sum += co_await ByValue(Counted(value));
       co_return sum / 2;
     }},
    {"Members",
     [](int value) -> Task<Result<int>> {
       Object object;
       auto pointer = std::make_unique<Object>();
       int sum = co_await object.Add(value);
       sum += co_await pointer->Add(value);
       sum += co_await std::make_shared<Object>()->Add(value);
       co_return sum / 3;
     }},
    {"LambdaThatCapturesByReference",
     [](int value) -> Task<Result<int>> {
       Counted named(value);
       int result = co_await Calls([&](int one) { return named.value() * one; });
       co_return result;
     }},
    {"NamedLambda",
     [](int value) -> Task<Result<int>> {
       Counted named(value);
       auto function = [named](int one) { return named.value() * one; };
       int result = co_await Calls(function);
       co_return result;
     }},
    {"Conditions",
     [](int value) -> Task<Result<int>> {
       Counted named(value);
       if (Status good = co_await Check(named); !good) co_return Fail(good.error());
       if (!co_await Check(named)) co_return 0;
       co_return value;
     }},
    {"Try",
     [](int value) -> Task<Result<int>> {
       Counted named(value);
       CO_TRY(co_await Check(named));
       CO_TRY(co_await TryMake(value));
       co_return named.value();
     }},
    {"TryAssign",
     [](int value) -> Task<Result<int>> {
       CO_TRY_ASSIGN(Counted made, co_await TryMake(value));
       CO_TRY_ASSIGN(made, co_await TryMake(value));
       co_return made.value();
     }},
    {"Return", [](int value) -> Task<Result<int>> { co_return co_await ByValue(Counted(value)); }},
};

task_internal::Detached RunInto(Task<Result<int>> task, Result<int>* result) { *result = co_await task; }

class TaskFormTest : public testing::TestWithParam<NamedForm> {};

TEST_P(TaskFormTest, EveryObjectIsDestroyedOnce) {
  for (bool at_once : {true, false}) {
    for (int value : {5, -5}) {
      alive.clear();
      dead_used = 0;
      suspends = !at_once;
      Result<int> result = 0;
      RunInto(GetParam().form(value), &result).handle.resume();
      while (!suspended.empty()) {
        auto next = suspended.front();
        suspended.pop_front();
        next.resume();
      }
      EXPECT_TRUE(result ? *result == value : value < 0 && result.error().message.size() == 100);
      EXPECT_TRUE(alive.empty()) << alive.size() << " are never destroyed";
      EXPECT_EQ(dead_used, 0);
    }
  }
}

INSTANTIATE_TEST_SUITE_P(Forms, TaskFormTest, testing::ValuesIn(kForms),
                         [](const auto& info) { return std::string(info.param.name); });

}  // namespace
}  // namespace shoal
