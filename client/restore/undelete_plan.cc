#include "client/restore/undelete_plan.h"

#include <algorithm>

namespace shoal::api_internal {
namespace {

constexpr Duration kPauseBetweenRuns = 5s;

}  // namespace

UndeletePlan::UndeletePlan(const std::vector<TrashedName>& trash, const UndeleteOptions& options) : trash_(trash) {
  if (options.since) since_ = options.since->time_since_epoch().count();
  if (options.before) before_ = options.before->time_since_epoch().count();
  for (const TrashedName& one : trash) {
    if (one.is_directory) directories_[InodeId(one.id.inode())] = &one;
    if (!one.below_path) continue;
    const TrashedName*& best = names_[InodeId(one.was.directory())][one.was.name()];
    if (Beats(one, best)) best = &one;
  }
}

// Returns whether to restore `trashed` rather than `other` (may be null), which has the same name. A directory that was
// removed after the `before` limit still qualifies, since it may hold names that were removed before the limit.
bool UndeletePlan::Beats(const TrashedName& trashed, const TrashedName* other) const {
  const auto rank = [](const TrashedName& one) { return std::pair(!one.temporary, one.removed_ns()); };
  if (!IsLate(trashed)) return !other || IsLate(*other) || rank(trashed) >= rank(*other);
  return trashed.is_directory && (!other || trashed.removed_ns() < other->removed_ns());
}

const TrashedName* UndeletePlan::LastAtPath(bool only_directories) const {
  const TrashedName* best = nullptr;
  for (const TrashedName& one : trash_) {
    if (!one.at_path || (only_directories && !one.is_directory) || one.removed_ns() < since_) continue;
    if (Beats(one, best)) best = &one;
  }
  return best;
}

const TrashedName* UndeletePlan::DirectoryOf(const TrashedName& trashed) const {
  const auto found = directories_.find(InodeId(trashed.was.directory()));
  return found == directories_.end() ? nullptr : found->second;
}

void UndeletePlan::AddNamesOf(InodeId directory, InodeId into, size_t parent) {
  const auto names = names_.extract(directory);
  if (!names) return;
  const bool taken = parent != UndeleteStep::kLive && steps[parent].taken;
  for (const auto& [name, one] : names.mapped()) {
    if (one && !one->was.replaced()) steps.push_back({one, parent, into, std::string(name), taken});
  }
}

void UndeletePlan::AddNamesOfLiveDirectories() {
  for (const TrashedName& one : trash_) {
    const InodeId directory(one.was.directory());
    if (one.below_path && !one.directory_removed) AddNamesOf(directory, directory);
  }
}

void UndeletePlan::AddTrees(size_t first) {
  for (size_t i = first; i < steps.size(); ++i) {  // the loop appends to `steps`
    const InodeId inode(steps[i].trashed->id.inode());
    steps[i].temporary |= steps[i].trashed->temporary;
    if (IsLate(*steps[i].trashed) || steps[i].temporary) steps[i].only_way = true;
    if (steps[i].trashed->is_directory) AddNamesOf(inode, inode, i);
  }
}

// Returns the start time of the last series of removals, in which no pause reaches kPauseBetweenRuns. Skips a series
// whose names are all taken by other files: those stay in the trash, and would hide every earlier series.
int64_t UndeletePlan::StartOfLastRun() const {
  std::vector<int64_t> times;
  int64_t start = 0;
  for (const UndeleteStep& step : steps) {
    if (step.only_way) continue;
    times.push_back(step.trashed->removed_ns());
    if (!step.taken) start = std::max(start, times.back());
  }
  std::ranges::sort(times, std::greater());
  for (int64_t time : times) {
    if (start - time < kPauseBetweenRuns.count()) start = std::min(start, time);
  }
  return start;
}

uint64_t UndeletePlan::CountTemporary() const {
  const int64_t since = since_ ? *since_ : StartOfLastRun() - kPauseBetweenRuns.count();
  return std::ranges::count_if(steps, [&](const UndeleteStep& step) {
    return step.temporary && !step.taken && step.trashed->removed_ns() >= since;
  });
}

std::vector<size_t> UndeletePlan::Choose(UndeleteResult& left) const {
  const int64_t since = since_ ? *since_ : StartOfLastRun();
  std::vector<bool> wanted(steps.size());
  for (size_t i = steps.size(); i-- > 0;) {
    const UndeleteStep& step = steps[i];
    if (!wanted[i] && !step.only_way) {
      const bool earlier = step.trashed->removed_ns() < since;
      left.earlier += earlier;
      left.taken += !earlier && step.taken;
      wanted[i] = !earlier && !step.taken;
    }
    if (wanted[i] && step.parent != UndeleteStep::kLive) wanted[step.parent] = true;
  }
  std::vector<size_t> order;
  // Removal times, capped at that of the parent directory, so that the parent sorts first even if the clock was set
  // back.
  std::vector<int64_t> times;
  for (size_t i = 0; i < steps.size(); ++i) {
    const int64_t latest = steps[i].parent == UndeleteStep::kLive ? INT64_MAX : times[steps[i].parent];
    times.push_back(std::min(steps[i].trashed->removed_ns(), latest));
    if (wanted[i]) order.push_back(i);
  }
  std::ranges::sort(order, [&](size_t a, size_t b) { return times[a] != times[b] ? times[a] > times[b] : a < b; });
  return order;
}

}  // namespace shoal::api_internal
