#include "tools/cli/files/interrupt.h"

#include <signal.h>

#include <atomic>

namespace shoal::cli {
namespace {

std::atomic<bool> interrupted{false};
static_assert(std::atomic<bool>::is_always_lock_free);  // required for use in a signal handler

void Remember(int) { interrupted = true; }

}  // namespace

void WatchInterrupts() {
  struct sigaction action {};
  action.sa_handler = Remember;
  action.sa_flags = SA_RESETHAND;
  sigaction(SIGINT, &action, nullptr);
  sigaction(SIGTERM, &action, nullptr);
}

bool Interrupted() { return interrupted; }
const std::atomic<bool>& InterruptFlag() { return interrupted; }

}  // namespace shoal::cli
