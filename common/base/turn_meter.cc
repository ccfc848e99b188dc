#include "common/base/turn_meter.h"

#include <algorithm>
#include <ctime>

#include "common/base/asio_loop.h"

namespace shoal {

void TurnMeter::Attach(EventLoop& loop, Metrics& metrics, const std::string& prefix) {
  const auto meter = std::make_shared<TurnMeter>(metrics.histogram(
      prefix + "_long_turn_seconds", "Processor time of those turns of the event loop that took 1 ms or more"));
  metrics.gauge_function(prefix + "_longest_turn_seconds", "Processor time of the event loop's longest turn so far",
                         [meter] { return std::chrono::duration<double>(meter->longest_.load()).count(); });
  loop.impl().meter = meter;
}

void TurnMeter::Read(Time began, Time now) {
  timespec clock{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &clock);
  const Duration used = std::chrono::seconds(clock.tv_sec) + Duration(clock.tv_nsec);
  const Duration turn = std::min<Duration>(used - used_, now - began);
  used_ = used;
  read_at_ = now;
  if (turn < kLong) return;
  long_turns_.Record(turn);
  if (turn > longest_.load()) longest_ = turn;
}

}  // namespace shoal
