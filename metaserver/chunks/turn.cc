#include "metaserver/chunks/turn.h"

namespace shoal::meta {

Task<bool> Turn::Await(const Transfer& transfer) {
  if (background_.stopping()) co_return false;
  std::optional<bool> started;
  WaitList woken(background_.loop());
  if (scheduler_.TryStart(transfer)) {
    scheduler_.Enqueue(transfer, [&started, &woken](bool now) {
      started = now;
      woken.WakeAll();
    });
  } else {
    started = true;
  }
  if (!started.has_value()) co_await woken.Wait();
  if (*started) running_ = transfer;
  co_return *started;
}

void Turn::Take(const Transfer& transfer) {
  scheduler_.Start(transfer);
  running_ = transfer;
}

void Turn::End() {
  if (running_) scheduler_.Finish(*running_);
  running_.reset();
}

}  // namespace shoal::meta
