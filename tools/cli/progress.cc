#include "tools/cli/progress.h"

#include <fmt/format.h>
#include <unistd.h>

#include "common/base/printable.h"

namespace shoal::cli {

ProgressLine::ProgressLine(bool wanted) : shown_(wanted && isatty(STDERR_FILENO)) {}

void ProgressLine::Show(const std::string& shown, bool now) {
  auto at = std::chrono::steady_clock::now();
  if (!shown_ || (!now && at < next_)) return;
  next_ = at + std::chrono::milliseconds(200);
  const std::string text = Printable(shown);
  fmt::print(stderr, "\r{:{}}\r{}", "", length_, text);
  fflush(stderr);
  length_ = text.size();
}

void ProgressLine::Clear() {
  if (shown_ && length_ > 0) fmt::print(stderr, "\r{:{}}\r", "", length_);
  length_ = 0;
}

}  // namespace shoal::cli
