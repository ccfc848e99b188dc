// Helpers to run a child program, and to report progress during long waits.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"

namespace shoal {

// A timeout for a long wait, which also reports on standard error what is awaited: after three seconds, then every ten.
// Not thread-safe.
class ProgressTimeout {
 public:
  explicit ProgressTimeout(Duration limit) : began_(std::chrono::steady_clock::now()), limit_(limit) {}
  bool over() const { return waited() - progressed_ > limit_; }
  // Restarts the timeout if the progress count `done` is higher than ever before.
  void NoteProgress(uint64_t done) {
    if (done <= most_done_) return;
    most_done_ = done;
    progressed_ = waited();
  }
  // Prints "waiting for " and the text that `what` returns, such as "chunkserver-2 to be ready", if the next progress
  // message is due.
  void Say(const std::function<std::string()>& what);

 private:
  Duration waited() const { return std::chrono::steady_clock::now() - began_; }
  const std::chrono::steady_clock::time_point began_;
  const Duration limit_;
  Duration next_ = 3s;
  Duration progressed_{};
  uint64_t most_done_ = 0;
};

// Runs a program, found through PATH, without a shell and without Shoal's settings in its environment. Kills it after
// `timeout`. Returns the first MiB of its combined stdout and stderr; on a non-zero exit status, that text is the
// message of the error kInternal. During a long run, prints "waiting for `what`" now and then.
Result<std::string> RunChild(const std::vector<std::string>& command, Duration timeout, const std::string& what,
                             const std::string& input = {});
// Returns the path of the program `name` in the directory of the running executable.
std::string Program(const std::string& name);

}  // namespace shoal
