#include "metaserver/txn/background.h"

namespace shoal::meta {

namespace {
constexpr Duration kBackgroundTick = 100ms;
}  // namespace

void Background::Arm() {
  timer_ = loop_.RunAfter(kBackgroundTick, [this] {
    Changed();
    tick_();
    Arm();
  });
}

Task<void> Background::Stop() {
  Interrupt();
  timer_.reset();
  while (tasks_.size() > 0) {  // keep waking the tasks, since some wait again before they check stopping()
    Changed();
    co_await loop_.Sleep(1ms);
  }
  co_await tasks_.Join();
  Arm();
}

}  // namespace shoal::meta
