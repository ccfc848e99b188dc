#include "fuse/kernel/answered_threads.h"

#include <algorithm>
#include <vector>

#include "fuse/base/creds.h"

namespace shoal::fuse {
namespace {

constexpr uint64_t kRunNs = 100'000;  // CPU time after which a thread is assumed to have processed a reply
// CPU time after which a thread is assumed to have processed a FUSE reply with a page or a file size. It is generous
// because a virtual machine may count time as CPU time even while its host has stopped the virtual CPU.
constexpr uint64_t kPageRunNs = 50'000'000;
constexpr Duration kStarved = 10s;        // how long to wait at most for a runnable thread to get a CPU
constexpr Duration kRunUncounted = 10ms;  // how long to wait for a runnable thread if the kernel reports no CPU times
constexpr Duration kSweepEvery = 20ms;
// For this long after a reply, a thread that sleeps on a page lock is assumed to be waiting for an invalidation, and
// not to have processed the reply yet.
constexpr Duration kPageLockHeld = 1s;

// Returns whether the thread sleeps on a page lock. Such a thread may not have finished its read: after its READ is
// answered, it waits for the page's lock, which an invalidation may have taken first. It then still uses the
// invalidated page (filemap_read_folio in Linux's mm/filemap.c).
bool WaitsForPage(uint32_t thread) {
  const std::string place = ReadProc(thread, "wchan");
  return place.contains("folio_wait") || place.contains("wait_on_page");
}

}  // namespace

void AnsweredThreads::Add(uint32_t thread, InodeId directory, Duration timeout) {
  Answer& answer = answers_[thread];
  answer = {directory, {}, std::max(answer.timeout, timeout), std::chrono::steady_clock::now(), std::nullopt};
  if (!sweep_) sweep_ = loop_.RunAfter(kSweepEvery, [this] { Sweep(); });
}

void AnsweredThreads::AddPage(uint32_t thread, InodeId file) {
  if (!answers_.contains(thread)) Add(thread, InodeId(), {});
  answers_[thread].file = file;
}

void AnsweredThreads::Follow(InodeId from, InodeId to) {
  for (auto& [thread, answer] : answers_) {
    if (answer.IsIn(from) && !answer.IsIn(to)) answer.moved_to.push_back(to);
  }
}

bool AnsweredThreads::AnyIn(InodeId directory) const {
  return std::ranges::any_of(answers_, [directory](const auto& one) { return one.second.IsIn(directory); });
}

bool AnsweredThreads::HasRun(uint32_t thread, Answer& answer) {
  const std::optional<uint64_t> now = RunTime(thread);
  const Duration since = std::chrono::steady_clock::now() - answer.at;
  answer.blocked = !now && answer.file && since < kPageLockHeld && WaitsForPage(thread);
  // A thread that is not runnable has processed its reply, unless it waits for a page lock. After a reply about a file,
  // read its state again, as it may just have woken from that wait.
  if (!now) return !answer.blocked && !(answer.file && RunTime(thread));
  if (!answer.run_time) answer.run_time = now;
  return *now >= *answer.run_time + (answer.file ? kPageRunNs : kRunNs) ||
         since > (*now == 0 ? kRunUncounted : kStarved);
}

void AnsweredThreads::Settle(uint32_t thread) {
  const auto found = answers_.find(thread);
  if (found == answers_.end()) return;
  const SteadyTime until = std::chrono::steady_clock::now() + found->second.timeout;
  if (found->second.directory) names_.Prolong(found->second.directory, until);
  for (const InodeId directory : found->second.moved_to) names_.Prolong(directory, until);
  answers_.erase(found);
}

template <typename Which>
void AnsweredThreads::SettleThoseThatRan(Which which) {
  std::vector<uint32_t> ran;
  for (auto& [thread, answer] : answers_) {
    if (which(answer) && HasRun(thread, answer)) ran.push_back(thread);
  }
  for (const uint32_t thread : ran) Settle(thread);
}

// Periodically removes from `answers_` the threads that have run since their FUSE reply. The mount counts the cache
// timeout of a reply's names from this removal, so it should happen early. Otherwise it would happen only at the next
// lease recall, which might then have to wait for the whole timeout.
void AnsweredThreads::Sweep() {
  const SteadyTime before = std::chrono::steady_clock::now() - kSweepEvery;
  SettleThoseThatRan([before](const Answer& answer) { return answer.at <= before; });
  sweep_ = answers_.empty() ? nullptr : loop_.RunAfter(kSweepEvery, [this] { Sweep(); });
}

Task<void> AnsweredThreads::Await(InodeId inode, SteadyTime until, Blocked blocked) {
  const auto counts = [inode, until](const Answer& answer) { return answer.IsIn(inode) && answer.at <= until; };
  for (;;) {
    SettleThoseThatRan(counts);
    const auto is_awaited = [&](const auto& one) {
      return counts(one.second) && (blocked == Blocked::kAwaited || !one.second.blocked);
    };
    if (std::ranges::none_of(answers_, is_awaited)) co_return;
    co_await loop_.Sleep(1ms);
  }
}

}  // namespace shoal::fuse
