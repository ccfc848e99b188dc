#include "tools/cli/files/cp_report.h"

#include <fmt/format.h>

#include <condition_variable>

#include "common/report/numbers.h"

namespace shoal::cli {

void CpReport::Copied(const Where& from, const Where& to) {
  if (verbose_ && !run_.json()) run_.Print(fmt::format("'{}' -> '{}'", from.Shown(), to.Shown()));
}

std::string CpReport::ProgressText(const trees::CopyProgress& now) const {
  const uint64_t moved = now.bytes, before = now.bytes_before, all = now.found_bytes;
  const uint64_t done = std::min(all, moved + before);
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start_).count();
  const double rate = static_cast<double>(moved) / std::max(seconds, 0.001);
  std::string text = fmt::format("{} of {}, {} of {} files, {}/s", FormatSize(done), FormatSize(all),
                                 now.files + now.files_before, now.found_files, FormatSize(WholePart(rate)));
  if (!now.found_all || all == 0) return text;
  text = fmt::format("{} %  {}", static_cast<int>(static_cast<double>(done) * 100 / static_cast<double>(all)), text);
  if (rate < 1) return text;
  const auto left = FromSeconds(WholePart(static_cast<double>(all - done) / rate));
  return fmt::format("{}, {} left", text, FormatDuration(left));
}

std::jthread CpReport::ShowProgress(const trees::Copier& copier) {
  if (!run_.shows_progress()) return {};
  return std::jthread([this, &copier](const std::stop_token& stop) {
    std::mutex mutex;
    std::condition_variable_any stopped;
    std::unique_lock lock(mutex);
    while (!stop.stop_requested()) {
      run_.ShowProgress(ProgressText(copier.progress()));
      stopped.wait_for(lock, stop, 200ms, [] { return false; });
    }
  });
}

}  // namespace shoal::cli
