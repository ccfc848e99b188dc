#include "client/state/leases.h"

#include <sys/stat.h>

#include <algorithm>

#include "client/base/xattrs.h"
#include "common/base/event_loop.h"

namespace shoal::client {
namespace {
constexpr size_t kFewChunks = 4;
constexpr size_t kLatestRanges = 8;
constexpr uint8_t kPathUses = 16;
constexpr Duration kLocated = 30s;  // how long a closed file's chunk locations are kept; chunks may move
}  // namespace

bool LeaseBook::Take(InodeId inode, LeaseMode mode, bool directory, uint64_t since) {
  if (recalled_[Slot(inode)] > since || reconnected_ > since) return false;
  Held& held = held_[inode];
  if (held.state != LeaseState::kHeld) held.taken = ++clock_;
  held.state = *Next(held.state, LeaseEvent::kGrant);
  held.mode = std::max(held.mode, mode);
  held.for_writers = held.path = false;
  held.ranges.clear();
  if (mode == LeaseMode::kExclusive) held.appends_from = 0;
  held.directory = directory;
  Record(inode, held);
  return true;
}

void LeaseBook::TakePath(const Attr& attr, uint64_t since) {
  const InodeId directory = attr.inode;
  if (changed_[Slot(directory)] > since) return;
  if (const auto it = held_.find(directory); it != held_.end()) {
    const Held& known = it->second;
    if (known.state == LeaseState::kHeld || known.changed > since || attr.change < known.attr.change) return;
  }
  if (!Take(directory, LeaseMode::kShared, true, since)) return;
  Held& held = held_.at(directory);
  held.state = *Next(held.state, LeaseEvent::kSuspend);
  SetAttr(held, attr);
  held.path = true;
  held.path_uses = 0;
}

const Attr* LeaseBook::UsePath(InodeId directory) {
  const auto it = held_.find(directory);
  if (it == held_.end() || !it->second.path || it->second.path_uses == kPathUses) return nullptr;
  ++it->second.path_uses;
  return &it->second.attr;
}

void LeaseBook::Raise(InodeId inode, uint64_t since) {
  auto it = held_.find(inode);
  if (it != held_.end() && it->second.IsHeldSince(since))
    Take(inode, LeaseMode::kExclusive, it->second.directory, since);
}

void LeaseBook::TakeAppends(InodeId file, uint64_t from, uint64_t since) {
  if (ModeOf(file) == LeaseMode::kShared && Take(file, LeaseMode::kShared, false, since))
    held_.at(file).appends_from = from;
}

bool LeaseBook::TakeRanges(const Attr& file, const ByteRanges& ranges, uint64_t since) {
  if (recalled_[Slot(file.inode)] > since || reconnected_ > since) return false;
  if (!HasRanges(file.inode)) Take(file.inode, LeaseMode::kShared, false, since);
  Held& held = held_.at(file.inode);
  held.state = *Next(held.state, LeaseEvent::kSuspend);
  held.for_writers = true;
  held.sure = false;
  held.locations.clear();
  SetAttr(held, file);
  if (held.ranges.size() == kLatestRanges) held.ranges.erase(held.ranges.begin());
  held.ranges.push_back(ranges);
  Record(file.inode, held);
  return true;
}

bool LeaseBook::RangesCover(InodeId file, uint64_t offset, uint64_t length) const {
  const auto covers = [=](const ByteRanges& ranges) { return ranges.Covers(offset, length); };
  const auto it = held_.find(file);
  return it != held_.end() && std::ranges::any_of(it->second.ranges, covers);
}

void LeaseBook::EndWrites(InodeId file) {
  recalled_[Slot(file)] = ++clock_;
  const auto it = held_.find(file);
  if (it == held_.end()) return;
  it->second.appends_from = 0;
  it->second.ranges.clear();
}

bool LeaseBook::Learn(const Attr& attr, uint64_t since) {
  auto it = held_.find(attr.inode);
  if (it == held_.end() || it->second.changed > since || attr.change < it->second.attr.change) return false;
  if (changed_[Slot(attr.inode)] > since || !Permits(it->second.state, LeaseUse::kCache)) return false;
  SetAttr(it->second, attr);
  it->second.sure = true;
  return true;
}

void LeaseBook::SetAttr(Held& held, const Attr& attr) {
  const bool is_new =
      attr.xattrs && (!held.attr.xattrs || held.attr.xattrs->MemoryBytes() < attr.xattrs->MemoryBytes());
  // A file counts where its first name is. That may change when it gets that name, or loses one of several.
  const bool may_move = held.attr.inode && attr.nlink > 0 && (held.attr.nlink == 0 || attr.nlink < held.attr.nlink);
  if (may_move && !held.directory) {
    held.quota.reset();
    quotas_changed_ = ++clock_;
  }
  held.attr = attr;
  if (!is_new) return;
  xattr_bytes_ += xattrs_.emplace_back(attr.inode, attr.xattrs->MemoryBytes()).second;
  for (; xattr_bytes_ > kMaxXattrBytes; xattrs_.pop_front()) {
    const auto [inode, bytes] = xattrs_.front();
    xattr_bytes_ -= bytes;
    const auto oldest = held_.find(inode);
    if (oldest == held_.end() || inode == attr.inode || !oldest->second.attr.xattrs) continue;
    oldest->second.attr.xattrs = nullptr;
    oldest->second.sure = false;
  }
}

void LeaseBook::Forget(InodeId inode) {
  auto it = held_.find(inode);
  if (it == held_.end()) return;
  changed_[Slot(inode)] = std::max(changed_[Slot(inode)], it->second.changed);
  held_.erase(it);
}

void LeaseBook::Changed(InodeId inode) {
  auto it = held_.find(inode);
  if (it == held_.end()) {
    changed_[Slot(inode)] = ++clock_;
    return;
  }
  it->second.changed = ++clock_;
  it->second.sure = it->second.path = false;
  it->second.quota.reset();  // the change may have been a rename into another quota
  it->second.parent = {};
}

void LeaseBook::ChangedTo(const Attr& attr) {
  auto it = held_.find(attr.inode);
  if (it == held_.end()) return;
  it->second.changed = ++clock_;
  SetAttr(it->second, attr);
}

void LeaseBook::Made(const Attr& attr, InodeId parent) {
  const bool directory = S_ISDIR(attr.mode);
  Take(attr.inode, LeaseMode::kExclusive, directory, Now());
  Learn(attr, Now());
  if (directory) LearnNames(attr.inode, {}, Now(), parent);
  if (const std::optional<uint64_t> quota = QuotaOf(parent)) LearnQuota(attr.inode, *quota, Now());
}

// Ignore the answer if this client has changed the file since `since`, as it may have moved to another quota. A
// directory can't move to another quota, so it needs no such check.
void LeaseBook::LearnQuota(InodeId inode, uint64_t quota, uint64_t since) {
  auto it = held_.find(inode);
  if (it == held_.end() || quotas_changed_ > since) return;
  Held& held = it->second;
  const bool lasted = held.IsHeldSince(since) || (!held.ranges.empty() && held.taken <= since);
  if (lasted && (held.directory || held.changed <= since)) held.quota = quota;
}

void LeaseBook::ForgetQuotas() {
  quotas_changed_ = ++clock_;
  for (auto& [inode, held] : held_) held.quota.reset();
}

void LeaseBook::NamesTermOver() {
  for (auto& [inode, held] : held_) {
    if (!held.directory) continue;
    held.mode = std::min(held.mode, LeaseMode::kShared);
    Record(inode, held);
  }
}

void LeaseBook::KeepLocations(InodeId inode, Locations locations, bool fresh) {
  auto it = held_.find(inode);
  if (it == held_.end()) return;
  it->second.locations.clear();
  if (locations.empty() || locations.size() > kFewChunks || !it->second.ranges.empty()) return;
  const SteadyTime until = std::chrono::steady_clock::now() + kLocated;
  if (++located_ > kMaxLocated) {
    for (auto& [id, held] : held_) {
      if (held.located_until <= until) held.locations.clear();
    }
    located_ = 1;
  }
  it->second.locations = std::move(locations);
  if (fresh) it->second.located_until = until;
}

Locations LeaseBook::TakeLocations(InodeId inode) {
  auto it = held_.find(inode);
  if (it == held_.end()) return {};
  Locations kept = std::exchange(it->second.locations, {});
  const SteadyTime now = std::chrono::steady_clock::now();
  it->second.located_until = std::min<SteadyTime>(it->second.located_until, now + kLocated);
  return now < it->second.located_until ? std::move(kept) : Locations();
}

bool LeaseBook::HasLocations(InodeId inode) const {
  auto it = held_.find(inode);
  return it != held_.end() && !it->second.locations.empty() &&
         std::chrono::steady_clock::now() < it->second.located_until;
}

void LeaseBook::KeepLocationsLonger(InodeId inode) {
  auto it = held_.find(inode);
  if (it != held_.end()) it->second.located_until = std::chrono::steady_clock::now() + kLocatedAhead;
}

void LeaseBook::SetName(Held& directory, std::string_view name, InodeId inode) {
  if (inode == kUnsure) directory.listed = 0;
  const bool said_by_absence = directory.complete ? !inode : inode == kUnsure;
  if (said_by_absence) {
    directory.names.erase(std::string(name));
    return;
  }
  if (++names_ > kMaxNames) {
    for (auto& [id, held] : held_) {
      held.names.clear();
      held.complete = false;
      held.listed = 0;
    }
    names_ = 0;
  }
  directory.names.insert_or_assign(std::string(name), inode);
}

void LeaseBook::LearnName(InodeId directory, std::string_view name, InodeId inode, uint64_t since) {
  auto it = held_.find(directory);
  if (it == held_.end() || !UnchangedSince(directory, since)) return;
  SetName(it->second, name, inode);
}

void LeaseBook::LearnNames(InodeId directory, const std::vector<DirEntry>& all, uint64_t since, InodeId parent) {
  auto it = held_.find(directory);
  if (it == held_.end() || !UnchangedSince(directory, since) || all.size() > kMaxNames / 2) return;
  Held& held = it->second;
  held.names.clear();
  held.complete = false;
  // If the listing won't fit in the cache, make the first SetName clear the cache, so that none clears it halfway.
  if (names_ + all.size() > kMaxNames) names_ = kMaxNames;
  for (const DirEntry& entry : all) SetName(held, entry.name, entry.inode);
  held.complete = true;
  held.parent = parent;
}

void LeaseBook::LearnPage(InodeId directory, uint64_t cookie, const DirPage& page, uint64_t since) {
  if (cookie == 0 && page.end) return LearnNames(directory, page.entries, since, page.parent);
  if (!UnchangedSince(directory, since)) return;
  Held& held = held_.at(directory);
  // The page continues the listing only if it leaves no gap and fits in the cache; otherwise SetName clears all names.
  const bool joins = cookie <= held.listed && names_ + page.entries.size() <= kMaxNames;
  for (const DirEntry& entry : page.entries) SetName(held, entry.name, entry.inode);
  if (!joins) return;
  if (!page.entries.empty()) held.listed = std::max(held.listed, page.entries.back().cookie);
  if (!page.end || held.complete) return;
  std::erase_if(held.names, [](const auto& one) { return !one.second; });
  held.complete = true;
  held.parent = page.parent;
}

void LeaseBook::LearnEntries(InodeId directory, uint64_t entries) {
  if (auto it = held_.find(directory); it != held_.end()) it->second.entries = entries;
}

void LeaseBook::LearnTarget(InodeId link, std::string_view target) {
  if (auto it = held_.find(link); it != held_.end() && target.size() <= kMaxTarget) it->second.target = target;
}

const std::string* LeaseBook::FindTarget(InodeId link) const {
  auto it = held_.find(link);
  return it == held_.end() || it->second.target.empty() ? nullptr : &it->second.target;
}

const InodeId* LeaseBook::FindName(InodeId directory, const std::string& name) const {
  static constexpr InodeId kNone;
  auto it = held_.find(directory);
  if (it == held_.end()) return nullptr;
  auto found = it->second.names.find(name);
  if (found == it->second.names.end()) return it->second.complete ? &kNone : nullptr;
  return found->second == kUnsure ? nullptr : &found->second;
}

bool LeaseBook::FindParent(InodeId* inode, std::string* path, size_t* searched) const {
  for (const auto& [directory, held] : held_) {
    for (const auto& [name, child] : held.names) {
      if (++*searched > kMaxSearched) return false;
      if (child != *inode) continue;
      *path = "/" + name + *path;
      *inode = directory;
      return true;
    }
  }
  return false;
}

std::string LeaseBook::NameOf(InodeId inode) const {
  std::string path;
  InodeId top = inode;
  size_t searched = 0;
  while (top != kRootInode && FindParent(&top, &path, &searched)) {
  }
  if (path.empty()) return "inode " + std::to_string(inode.value);
  // Replace control characters, so that a file name can't begin a new line in the log.
  std::ranges::replace_if(
      path, [](unsigned char c) { return c < 0x20 || c == 0x7f; }, '?');
  return top == kRootInode ? path : "..." + path;
}

bool LeaseBook::IsEmpty(InodeId directory) const {
  auto it = held_.find(directory);
  return it != held_.end() && it->second.complete && it->second.names.empty();
}

void LeaseBook::ChangedName(InodeId directory, std::string_view name, InodeId now, bool sure) {
  auto it = held_.find(directory);
  if (it == held_.end()) {
    changed_[Slot(directory)] = ++clock_;
    return;
  }
  it->second.changed = ++clock_;
  it->second.sure &= sure;
  SetName(it->second, name, sure ? now : kUnsure);
}

LeaseBook::Held LeaseBook::Recall(InodeId inode, LeaseMode left) {
  recalled_[Slot(inode)] = ++clock_;
  auto it = held_.find(inode);
  if (it == held_.end()) return {};
  if (left == LeaseMode::kNone) return std::move(held_.extract(it).mapped());  // move, as it may hold many names
  Held before;
  before.mode = it->second.mode;
  before.directory = it->second.directory;
  before.for_writers = it->second.for_writers;
  before.attr = it->second.attr;
  before.record = std::move(it->second.record);
  it->second.mode = std::min(before.mode, left);
  it->second.appends_from = 0;
  it->second.ranges.clear();
  Record(inode, it->second);
  return before;
}

void LeaseBook::Suspend(InodeId inode, std::string_view name) {
  recalled_[Slot(inode)] = ++clock_;
  Held& held = held_.at(inode);
  held.state = *Next(held.state, LeaseEvent::kSuspend);
  held.sure = held.path = false;
  held.appends_from = 0;
  held.ranges.clear();
  held.quota.reset();
  if (!name.empty()) SetName(held, name, kUnsure);
}

void LeaseBook::SuspendForAppends(InodeId file) {
  Suspend(file, {});
  Held& held = held_.at(file);
  held.for_writers = true;
  held.locations.clear();
  Record(file, held);
}

std::unordered_map<InodeId, LeaseBook::Held> LeaseBook::Clear() {
  if (journal_) StoreWord(journal_->head().lease_epoch, journal_->head().lease_epoch + 1);
  Reconnected();
  return std::exchange(held_, {});
}

void LeaseBook::Record(InodeId inode, Held& held) {
  const auto mode = static_cast<uint64_t>(held.mode) | (held.for_writers ? LeaseRecord::kForWriters : 0);
  if (held.record) StoreWord(held.record.As<LeaseRecord>().mode, mode);
  else if (journal_)
    held.record = journal_->Add(LeaseRecord{inode.value, mode, held.directory, journal_->head().lease_epoch});
}

// If the crash journal has two records for one inode, keep the stronger lease. The previous process did not finish
// answering its recall, so the metaserver will recall it again.
void LeaseBook::Inherit(JournalEntry entry) {
  const LeaseRecord& record = entry.As<LeaseRecord>();
  Held& held = held_[InodeId(record.inode)];
  if (static_cast<LeaseMode>(record.mode) <= held.mode) return;
  held.for_writers = (record.mode & LeaseRecord::kForWriters) != 0;
  held.state = held.for_writers ? LeaseState::kSuspended : LeaseState::kHeld;
  held.mode = static_cast<LeaseMode>(record.mode);
  held.directory = record.directory != 0;
  held.record = std::move(entry);
}

}  // namespace shoal::client
