#include "client/changes/tree_diff.h"

#include <algorithm>
#include <map>

namespace shoal::api_internal {
namespace {

using client::Attr;
using client::DirEntry;

constexpr size_t kPairsAtOnce = 16;

// Returns the name's hash from a listing cookie. Listings are sorted by this hash, which is the same in every
// directory.
uint64_t NameHashOf(uint64_t cookie) { return cookie >> 8; }

// Returns the entry's attributes, or only its inode number, with mode 0, if the listing had none.
Attr ListedAttr(const DirEntry* entry) {
  if (!entry) return {};
  return entry->attr.inode ? entry->attr : Attr{.inode = entry->inode};
}

}  // namespace

Task<Result<Difference>> TreeDiff::Start(Attr from, Attr to) {
  Difference top;
  top.from = from;
  top.to = to;
  if (top.BothDirectories()) {
    client::SnapshotInode older = shared_.engine->OriginOf(from.inode), newer = shared_.engine->OriginOf(to.inode);
    if (!older.snapshot || (newer.snapshot && newer.snapshot < older.snapshot)) std::swap(older, newer);
    if (older.snapshot != newer.snapshot) {
      CO_TRY_ASSIGN(changed_, co_await ListChangedInodes(shared_, work_, older.inode, older.snapshot, newer.snapshot));
    }
    pruned_ = true;
  }
  CO_TRY(co_await Complete(top));
  co_return top;
}

Task<Result<ChangedInodes>> ListChangedInodes(Shared& shared, const Work& work, InodeId directory, uint64_t from,
                                              uint64_t to) {
  pb::ListChangesRequest request;
  request.set_inode(directory.value);
  request.set_from(from);
  request.set_to(to);
  for (ChangedInodes changed;;) {
    CO_TRY(CheckWanted(work));
    CO_TRY_ASSIGN(const pb::ListChangesResponse part, co_await shared.engine->ListChanges(shared.cred, request));
    for (uint64_t inode : part.inodes()) changed.inodes.emplace(inode);
    changed.anywhere |= part.anywhere();
    if (!part.has_next()) co_return changed;
    *request.mutable_place() = part.next();
  }
}

bool TreeDiff::IsUnchanged(InodeId from, InodeId to, bool directory) const {
  if (!pruned_ || (directory && changed_.anywhere)) return false;
  const InodeId inode = LiveInode(shared_, from);
  return inode == LiveInode(shared_, to) && !changed_.inodes.contains(inode);
}

// Returns whether `error` only means that a live inode was removed meanwhile. In a snapshot it means that the snapshot
// was deleted, which must not be mistaken for an empty tree.
bool TreeDiff::HasVanished(InodeId inode, const Error& error) const { return IsGone(error) && IsLive(shared_, inode); }

void TreeDiff::Enter(const Difference& directories, size_t tag) {
  const bool both = directories.BothDirectories();
  const InodeId from = directories.from.inode, to = directories.to.inode;
  if (both && IsUnchanged(from, to, true)) return;
  Pair& pair = pending_.emplace_back();
  pair.path = directories.path;
  pair.tag = tag;
  pair.same = both && LiveInode(shared_, from) == LiveInode(shared_, to);
  if (S_ISDIR(directories.from.mode)) pair.from.directory = from;
  if (S_ISDIR(directories.to.mode)) pair.to.directory = to;
}

Task<Result<std::vector<Difference>>> TreeDiff::Next() {
  const size_t count = std::min(pending_.size(), kPairsAtOnce);
  CO_TRY(co_await InParallel(shared_, work_, 2 * count, [&](size_t i) {
    Pair& pair = pending_[i / 2];
    return Read(pair, i % 2 ? pair.to : pair.from);
  }));
  std::vector<Difference> found;
  for (size_t i = count; i-- > 0;) {
    Merge(pending_[i], found);
    if (!pending_[i].from.directory && !pending_[i].to.directory) pending_.erase(pending_.begin() + i);
  }
  CO_TRY(co_await InParallel(shared_, work_, found.size(), [&](size_t i) { return Complete(found[i]); }));
  std::erase_if(found, [](const Difference& one) { return !one.from.inode && !one.to.inode; });
  co_return found;
}

Task<Status> TreeDiff::Read(const Pair& pair, Listing& side) {
  if (!side.directory || side.entries.size() >= kListEntries) co_return Status{};
  // Between two states of the same directory most names are unchanged, so don't fetch their attributes.
  Result<client::DirPage> page =
      co_await shared_.engine->ReadDir(shared_.cred, side.directory, side.cookie, kListEntries, kListBytes, !pair.same);
  if (!page && !HasVanished(side.directory, page.error())) co_return FailAt(pair.path.Text(), page.error());
  if (!page || page->end || page->entries.empty()) side.directory = {};
  if (!page) co_return Status{};
  for (DirEntry& entry : page->entries) {
    side.cookie = entry.cookie;
    side.entries.push_back(std::move(entry));
  }
  co_return Status{};
}

// Matches up the names of the two listings, as far as both have been read in hash order, and adds those that may differ
// to `found`.
void TreeDiff::Merge(Pair& pair, std::vector<Difference>& found) const {
  uint64_t reached = UINT64_MAX;
  for (const Listing* side : {&pair.from, &pair.to}) {
    if (side->directory) reached = std::min(reached, NameHashOf(side->cookie));
  }
  const auto passed = [&](const DirEntry& entry) { return NameHashOf(entry.cookie) < reached; };
  std::map<std::string_view, std::pair<const DirEntry*, const DirEntry*>> names;
  for (const DirEntry& entry : pair.from.entries) {
    if (passed(entry)) names[entry.name].first = &entry;
  }
  for (const DirEntry& entry : pair.to.entries) {
    if (passed(entry)) names[entry.name].second = &entry;
  }
  for (const auto& [name, sides] : names) {
    const auto [from, to] = sides;
    if (from && to && IsUnchanged(from->inode, to->inode, S_ISDIR(from->type))) continue;
    found.push_back({pair.path.Below(std::string(name)), pair.tag, ListedAttr(from), ListedAttr(to), {}});
  }
  std::erase_if(pair.from.entries, passed);
  std::erase_if(pair.to.entries, passed);
}

Task<Status> TreeDiff::Complete(Difference& one) {
  for (bool again = false;; again = true) {  // retry once if an inode is removed during the comparison
    for (int i = 0; i < 2; ++i) {
      Attr& side = i ? one.to : one.from;
      if (!side.inode || (side.mode && !again)) continue;
      const Result<Attr> attr = co_await shared_.engine->GetAttr(shared_.cred, side.inode);
      if (!attr && !HasVanished(side.inode, attr.error())) co_return FailAt(one.path.Text(), attr.error());
      side = attr.value_or(Attr{});
    }
    if (!one.SameType()) co_return Status{};
    const Result<InodeDiff> differs = co_await CompareInodes(shared_, one.from, one.to);
    if (differs) {
      one.differs = *differs;
      co_return Status{};
    }
    if (again || !IsGone(differs.error())) co_return FailAt(one.path.Text(), differs.error());
  }
}

std::vector<Change> ChangesOf(const Difference& difference) {
  std::vector<Change> changes;
  const auto add = [&](Change::Kind kind, const Attr& attr) {
    if (attr.inode) changes.push_back({kind, ToFileInfo(attr).type, difference.path.Text()});
  };
  if (!difference.SameType()) {
    add(Change::Kind::kRemoved, difference.from);
    add(Change::Kind::kAdded, difference.to);
  } else if (difference.differs) {
    add(Change::Kind::kModified, difference.to);
  }
  return changes;
}

}  // namespace shoal::api_internal
