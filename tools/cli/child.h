// Running another program, and waiting for things that take long.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"

namespace shoal::cli {

// Says on standard error what a command waits for, when that takes long: after three seconds, then every ten. Owner:
// who waits; one thread.
class ProgressTimeout {
 public:
  explicit ProgressTimeout(Duration limit) : began_(std::chrono::steady_clock::now()), limit_(limit) {}
  bool over() const { return waited() - progressed_ > limit_; }
  // The limit counts anew whenever `done` is higher than ever before.
  void NoteProgress(uint64_t done) {
    if (done <= most_done_) return;
    most_done_ = done;
    progressed_ = waited();
  }
  // `what` gives "chunkserver-2 to be ready".
  void Say(const std::function<std::string()>& what);

 private:
  Duration waited() const { return std::chrono::steady_clock::now() - began_; }
  const std::chrono::steady_clock::time_point began_;
  const Duration limit_;
  Duration next_ = 3s;
  Duration progressed_{};
  uint64_t most_done_ = 0;
};

// Runs a program, found by PATH, without a shell and without Shoal's settings in its environment, and ends it after
// `timeout`. Result and error are what it printed. `what` is said while it takes long, as by ProgressTimeout.
Result<std::string> RunChild(const std::vector<std::string>& command, Duration timeout, const std::string& what,
                             const std::string& input = {});
// The programs beside this one.
std::string Program(const std::string& name);

}  // namespace shoal::cli
