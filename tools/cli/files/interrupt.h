// Lets a long-running command stop cleanly on Ctrl-C.
#pragma once

#include <atomic>

namespace shoal::cli {

// Installs handlers so that the first SIGINT or SIGTERM only makes Interrupted() true. The same signal a second time
// ends the process.
void WatchInterrupts();
bool Interrupted();
const std::atomic<bool>& InterruptFlag();

}  // namespace shoal::cli
