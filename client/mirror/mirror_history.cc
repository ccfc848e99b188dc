#include "client/mirror/mirror_history.h"

#include <fmt/format.h>

#include <algorithm>
#include <ctime>
#include <ranges>

#include "client/restore/snapshots.h"
#include "common/base/checksum.h"
#include "common/base/printable.h"

namespace shoal::api_internal::mirror {
namespace {

constexpr const char* kStampFormat = "%Y%m%dT%H%M%S";
// The most snapshots that a mirror keeps in its target, so that there is room for other snapshots of that directory.
constexpr size_t kMostCopies = 1000;

std::optional<Snapshot> ParseSnapshot(const pb::SnapshotInfo& info) {
  constexpr std::string_view kForm = "mirror-2#######T######.###Z-xxxxxxxx-xxxxxxxx";
  const std::string& name = info.record().name();
  const std::string_view suffix = std::string_view(name).substr(std::min(name.size(), kForm.size()));
  if (!suffix.empty() && suffix != kUnverified && suffix != kIncomplete) return {};
  const auto fits = [](char form, char c) { return form == '#' ? c >= '0' && c <= '9' : form == 'x' || form == c; };
  if (!std::ranges::equal(kForm, name.substr(0, kForm.size()), fits)) return {};
  std::tm parts{};
  if (!strptime(name.c_str() + kForm.find('2'), kStampFormat, &parts)) return {};
  const int64_t ms = timegm(&parts) * 1000 + std::stoi(name.substr(kForm.find('.') + 1, 3));
  if (ms > INT64_MAX / 1'000'000) return {};
  return Snapshot{.number = info.number(),
                  .name = name,
                  .from = name.substr(kForm.find('x'), 8),
                  .to = name.substr(kForm.rfind('-') + 1, 8),
                  .time_ns = ms * 1'000'000,
                  .created_ns = info.record().created_ns(),
                  .unverified = !suffix.empty(),
                  .incomplete = suffix == kIncomplete};
}

}  // namespace

std::string Stamp(int64_t time_ns) {
  const time_t seconds = time_ns / 1'000'000'000;
  std::tm parts{};
  char text[32] = "";
  std::strftime(text, sizeof text, kStampFormat, gmtime_r(&seconds, &parts));
  return fmt::format("{}.{:03}Z", text, time_ns / 1'000'000 % 1000);
}

std::vector<uint64_t> ExpiredCopies(const std::vector<Snapshot>& copies, int64_t now_ns, Duration keep) {
  std::vector<uint64_t> expired;
  std::vector<const Snapshot*> kept;  // the newest first
  const Snapshot *next = nullptr, *next_whole = nullptr, *newest_whole = nullptr;
  for (const Snapshot& copy : std::views::reverse(copies)) {
    const Snapshot* successor = copy.incomplete ? next : next_whole;
    if (successor && (keep == 0s || now_ns - successor->created_ns >= keep.count())) expired.push_back(copy.number);
    else kept.push_back(&copy);
    next = &copy;
    if (!copy.incomplete) next_whole = &copy;
    if (!newest_whole) newest_whole = next_whole;
  }
  while (kept.size() > kMostCopies) {
    const auto gap = [&](size_t i) {
      return kept[i] == newest_whole ? INT64_MAX : kept[i - 1]->created_ns - kept[i + 1]->created_ns;
    };
    const size_t densest = std::ranges::min(std::views::iota(size_t{1}, kept.size() - 1), {}, gap);
    expired.push_back(kept[densest]->number);
    kept.erase(kept.begin() + static_cast<ptrdiff_t>(densest));
  }
  return expired;
}

// Returns the tag that identifies a directory in snapshot names. It hashes the cluster and inode number, so it survives
// a rename, and differs for a directory that was removed and created again.
std::string History::TagOf(uint64_t directory) const {
  return fmt::format("{:08x}", Checksum(side_.place.shared->link->cluster_uuid, directory) >> 32);
}

Task<Status> History::Load(InodeId directory) {
  directory_ = directory;
  tag_ = TagOf(directory.value);
  const auto all = co_await side_.Call([&] { return SnapshotsOver(*side_.place.shared, directory, "", true); });
  if (!all) co_return About("cannot list the snapshots of " + Printable(side_.place.shown), all.error());
  for (const pb::SnapshotInfo& info : *all) {
    std::optional<Snapshot> snapshot = ParseSnapshot(info);
    if (!snapshot) continue;
    if (info.record().area() == directory.value) own_.push_back(std::move(*snapshot));
    else inside_copy_ |= snapshot->to == TagOf(info.record().area());
  }
  co_return Status{};
}

const Snapshot* History::NewestCopy() const {
  const Snapshot* newest = nullptr;
  for (const Snapshot& one : own_) {
    if (one.to == tag_ && !one.unverified) newest = &one;
  }
  return newest;
}

std::vector<Snapshot> History::With(const History& other) const {
  std::vector<Snapshot> found;
  for (const Snapshot& one : own_) {
    if (std::minmax(one.from, one.to) == std::minmax(tag_, other.tag_)) found.push_back(one);
  }
  return found;
}

Task<Result<Snapshot>> History::Create(std::string name) {
  const auto made = co_await side_.Call([&] { return TakeSnapshotOf(*side_.place.shared, directory_, name); });
  if (!made) co_return About("cannot take a snapshot of " + Printable(side_.place.shown), made.error());
  Snapshot snapshot;
  snapshot.number = made->number();
  snapshot.name = std::move(name);
  snapshot.created_ns = made->record().created_ns();
  co_return snapshot;
}

Task<Status> History::Rename(uint64_t number, std::string name) {
  const auto done = co_await side_.Call([&] { return NameSnapshot(*side_.place.shared, number, name); });
  if (!done) co_return About("cannot rename a snapshot of " + Printable(side_.place.shown), done.error());
  co_return Status{};
}

Task<Status> History::Delete(uint64_t number) {
  const auto done = co_await side_.Call([&] { return DropSnapshot(*side_.place.shared, number); });
  if (!done) co_return About("cannot delete an old snapshot of " + Printable(side_.place.shown), done.error());
  co_return Status{};
}

}  // namespace shoal::api_internal::mirror
