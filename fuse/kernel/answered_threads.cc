#include "fuse/kernel/answered_threads.h"

#include <algorithm>
#include <vector>

#include "fuse/proc/files.h"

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

// A thread that is not runnable has processed its reply, unless it sleeps on a page lock. After its READ is answered, a
// thread waits for the page's lock, which an invalidation may have taken first. It then still uses the invalidated page
// (filemap_read_folio in Linux's mm/filemap.c).
AnsweredThreads::Sights Look(AnsweredThreads::Sights sights) {
  for (AnsweredThreads::Sight& sight : sights) {
    sight.run_time = RunTime(sight.thread);
    if (!sight.run_time && sight.may_wait_for_page) {
      sight.blocked = WaitsForPage(sight.thread);
      if (!sight.blocked) sight.run_time = RunTime(sight.thread);  // it may just have woken from that wait
    }
    sight.sleeps = !sight.run_time;
  }
  return sights;
}

}  // namespace

void AnsweredThreads::Add(uint32_t thread, InodeId directory, Duration timeout) {
  Answer& answer = answers_[thread];
  answer = {directory, {}, std::max(answer.timeout, timeout), std::chrono::steady_clock::now(), std::nullopt};
  answer.number = ++replies_;
  if (!sweep_) sweep_ = loop_.RunAfter(kSweepEvery, [this] { Sweep(); });
}

void AnsweredThreads::AddPage(uint32_t thread, InodeId file) {
  if (!answers_.contains(thread)) Add(thread, InodeId(), {});
  answers_[thread].file = file;
  answers_[thread].number = ++replies_;
}

void AnsweredThreads::Follow(InodeId from, InodeId to) {
  for (auto& [thread, answer] : answers_) {
    if (answer.IsIn(from) && !answer.IsIn(to)) answer.moved_to.push_back(to);
  }
}

bool AnsweredThreads::AnyIn(InodeId directory) const {
  return std::ranges::any_of(answers_, [directory](const auto& one) { return one.second.IsIn(directory); });
}

template <typename Which>
AnsweredThreads::Sights AnsweredThreads::Unseen(Which which) const {
  const SteadyTime now = std::chrono::steady_clock::now();
  Sights sights;
  for (const auto& [thread, answer] : answers_) {
    if (which(answer)) sights.push_back({thread, answer.number, answer.file && now - answer.at < kPageLockHeld});
  }
  return sights;
}

bool AnsweredThreads::HasRun(const Sight& sight, Answer& answer) {
  const Duration since = std::chrono::steady_clock::now() - answer.at;
  answer.blocked = sight.blocked;
  if (sight.sleeps) return !sight.blocked;
  if (!sight.run_time) return since > kStarved;
  if (!answer.run_time) answer.run_time = sight.run_time;
  return *sight.run_time >= *answer.run_time + (answer.file ? kPageRunNs : kRunNs) ||
         since > (*sight.run_time == 0 ? kRunUncounted : kStarved);
}

void AnsweredThreads::Settle(uint32_t thread) {
  const auto found = answers_.find(thread);
  if (found == answers_.end()) return;
  const SteadyTime until = std::chrono::steady_clock::now() + found->second.timeout;
  if (found->second.directory) names_.Prolong(found->second.directory, until);
  for (const InodeId directory : found->second.moved_to) names_.Prolong(directory, until);
  answers_.erase(found);
}

void AnsweredThreads::SettleThoseThatRan(const Sights& sights) {
  for (const Sight& sight : sights) {
    const auto found = answers_.find(sight.thread);
    if (found != answers_.end() && found->second.number == sight.number && HasRun(sight, found->second))
      Settle(sight.thread);
  }
}

// Periodically removes from `answers_` the threads that have run since their FUSE reply. The mount counts the cache
// timeout of a reply's names from this removal, so it should happen early. Otherwise it would happen only at the next
// lease recall, which might then have to wait for the whole timeout.
void AnsweredThreads::Sweep() {
  const SteadyTime before = std::chrono::steady_clock::now() - kSweepEvery;
  const auto settle = [this](const Sights& sights) {
    SettleThoseThatRan(sights);
    sweep_ = answers_.empty() ? nullptr : loop_.RunAfter(kSweepEvery, [this] { Sweep(); });
  };
  const Sights unseen = Unseen([before](const Answer& answer) { return answer.at <= before; });
  if (unseen.empty()) settle(unseen);
  else
    reader_.AskThen(
        unseen, [unseen] { return Look(unseen); }, settle);
}

Task<void> AnsweredThreads::Await(InodeId inode, SteadyTime until, Blocked blocked) {
  const auto counts = [inode, until](const Answer& answer) { return answer.IsIn(inode) && answer.at <= until; };
  const auto is_awaited = [&](const auto& one) {
    return counts(one.second) && (blocked == Blocked::kAwaited || !one.second.blocked);
  };
  for (Sights unseen = Unseen(counts); !unseen.empty(); unseen = Unseen(counts)) {
    SettleThoseThatRan(co_await reader_.Ask(unseen, [unseen] { return Look(unseen); }));
    if (std::ranges::none_of(answers_, is_awaited)) co_return;
    co_await loop_.Sleep(1ms);
  }
}

}  // namespace shoal::fuse
