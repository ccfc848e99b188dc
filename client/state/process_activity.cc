#include "client/state/process_activity.h"

#include <fcntl.h>

#include <algorithm>
#include <random>

#include "common/os/threads.h"

namespace shoal::client {
namespace {

// For this long after a process writes, its removals may count as its own cleanup. Short, as process ids are reused.
constexpr int64_t kActivityKeptNs = 10'000'000'000;
constexpr size_t kMostRemembered = 256;
constexpr uint32_t kMostRedirections = 2;

bool IsStale(int64_t then_ns, int64_t now_ns) { return std::abs(now_ns - then_ns) > kActivityKeptNs; }

bool IsForOutput(int flags) { return (flags & O_ACCMODE) != O_RDWR && !(flags & O_EXCL); }

uint64_t HashOfName(uint64_t parent, std::string_view name) { return std::hash<std::string_view>()(name) + parent; }

template <typename T>
void Remember(std::deque<T>& last, T one) {
  if (last.size() == kMostRemembered) last.pop_front();
  last.push_back(one);
}

}  // namespace

ProcessActivity::ProcessActivity() : salt_(uint64_t{std::random_device()()} << 32) {}

// Forgets idle processes. A live process that has created names is kept, since an editor may be idle for hours before
// it removes its lock file.
void ProcessActivity::Sweep(int64_t now_ns) {
  if (!IsStale(swept_ns_, now_ns)) return;
  swept_ns_ = now_ns;
  std::erase_if(writing_, [&](const auto& one) {
    const auto& [process, writing] = one;
    return IsStale(writing.last_ns, now_ns) && (writing.made.empty() || (process && !IsMainThread(process)));
  });
}

ProcessActivity::Writing* ProcessActivity::Find(const Cred& cred) {
  const auto found = writing_.empty() ? writing_.end() : writing_.find(cred.process);
  return found == writing_.end() ? nullptr : &found->second;
}

ProcessActivity::Writing& ProcessActivity::Writes(const Cred& cred, int64_t now_ns, bool only_output) {
  Sweep(now_ns);
  Writing& writing = writing_[cred.process];
  const bool anew = IsStale(writing.last_ns, now_ns);
  if (anew) writing.since_ns = now_ns;
  writing.only_output = only_output && writing.only_output && writing.step < kMostRedirections;
  writing.last_ns = now_ns;
  ++writing.step;
  writing.listed.clear();
  return writing;
}

void ProcessActivity::Creates(const Cred& cred, int64_t now_ns, int flags, InodeId parent, std::string_view name) {
  Remember(Writes(cred, now_ns, IsForOutput(flags)).made, HashOfName(parent.value, name));
}

void ProcessActivity::Names(const Cred& cred, int64_t now_ns, InodeId parent, std::string_view name) {
  Sweep(now_ns);
  Writing& writing = writing_[cred.process];
  if (writing.since_ns == 0) writing.since_ns = now_ns;
  Remember(writing.made, HashOfName(parent.value, name));
}

void ProcessActivity::Opens(const Cred& cred, int64_t now_ns, int flags) { Writes(cred, now_ns, IsForOutput(flags)); }

void ProcessActivity::Locks(const Cred& cred, int64_t now_ns) { Writes(cred, now_ns, false); }

void ProcessActivity::Unlocks(const Cred& cred) {
  if (Writing* writing = Find(cred)) ++writing->step;
}

void ProcessActivity::Lists(const Cred& cred, InodeId directory) {
  Writing* writing = Find(cred);
  if (!writing) return;
  if (writing->listed.empty()) ++writing->step;
  std::erase(writing->listed, directory);
  Remember(writing->listed, directory);
}

void ProcessActivity::Removes(const Cred& cred, int64_t now_ns, pb::UnlinkRequest* request) {
  Sweep(now_ns);
  pb::Remover* remover = request->mutable_remover();
  remover->set_process(salt_ | cred.process);
  Writing* writing = Find(cred);
  if (!writing) return;
  const bool own = std::erase(writing->made, HashOfName(request->parent(), request->name())) > 0;
  const bool active = !IsStale(writing->last_ns, now_ns);
  if (!own && (!active || writing->only_output)) return;
  if (active) writing->last_ns = now_ns;
  remover->set_writing_since_ns(writing->since_ns);
  remover->set_step(writing->step);
  remover->set_listed(std::ranges::count(writing->listed, InodeId(request->parent())) > 0);
}

}  // namespace shoal::client
