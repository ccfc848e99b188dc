#include "fuse/proc/reader.h"

#include "common/base/fault_point.h"
#include "fuse/proc/files.h"

namespace shoal::fuse {

ProcessReader::ProcessReader(EventLoop& loop)
    : loop_(loop), threads_("proc", WorkQueue::kDefaultLimit, kMaxThreads, EventLoop::kDefaultSpin) {}

void ProcessReader::Begin(Callback read, End end, Duration limit) {
  const uint64_t number = ++asked_;
  const auto question = open_[number] = std::make_shared<Question>();
  question->end = std::move(end);
  question->limit = loop_.RunAfter(limit, [this, number] { Finish(number, false); });
  threads_.Push([this, &loop = loop_, number, wanted = std::weak_ptr(question), read = std::move(read)]() mutable {
    if (wanted.expired()) return;
    read();
    loop.Post([this, number, wanted] {
      if (!wanted.expired()) Finish(number, true);
    });
  });
}

void ProcessReader::Finish(uint64_t number, bool in_time) { open_.extract(number).mapped()->end(in_time); }

Task<SystemCall> ProcessReader::CallOf(uint32_t thread) {
  if (thread == 0 || LEFT_OUT("mount:syscall")) co_return SystemCall();
  co_return co_await Ask(SystemCall(), [thread] { return ReadSystemCall(thread); });
}

}  // namespace shoal::fuse
