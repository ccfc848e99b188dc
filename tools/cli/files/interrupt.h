// Ctrl-C while files are copied.
#pragma once

#include <atomic>

namespace shoal::cli {

// From now on the first SIGINT or SIGTERM is only remembered; another one ends the process.
void WatchInterrupts();
bool Interrupted();
const std::atomic<bool>& InterruptFlag();

}  // namespace shoal::cli
