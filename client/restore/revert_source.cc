#include "client/restore/revert_source.h"

#include <algorithm>

#include "client/restore/live_path.h"
#include "client/restore/snapshots.h"

namespace shoal::api_internal {
namespace {

// Looks up the rest of the path in the snapshot, starting at live.directories[level], and fills in `source`. Returns
// false if the snapshot has no such path.
Task<Result<bool>> FindInSnapshot(Shared& shared, const LivePath& live, size_t level, RevertSource& source) {
  CO_TRY_ASSIGN(source.top, co_await DirectoryAsOf(shared, live.directories[level], source.snapshot.number()));
  source.directory = live.directories.back();
  source.way.clear();
  for (size_t i = level; i < live.names.size(); ++i) {
    if (!S_ISDIR(source.top.mode)) co_return false;
    const Result<client::Attr> found = co_await shared.engine->Lookup(shared.cred, source.top.inode, live.names[i]);
    if (!found && found.error().code == ErrorCode::kNotFound) co_return false;
    CO_TRY_ASSIGN(source.top, found);
    CO_TRY_ASSIGN(const bool returns, co_await IsRemovedArea(shared, *found));
    if (i < live.depth() && S_ISDIR(found->mode) && !(returns && i + 1 == live.names.size())) continue;
    if (source.way.empty()) source.directory = live.directories[i];
    source.way.emplace_back(live.names[i], *found);
  }
  co_return true;
}

Task<Result<bool>> FindByName(Shared& shared, const std::string& path, const LivePath& live, const std::string& name,
                              RevertSource& source) {
  size_t deepest = live.directories.size();
  std::vector<pb::SnapshotInfo> found;
  while (found.empty() && deepest-- > 0) {
    CO_TRY_ASSIGN(found, co_await SnapshotsOver(shared, live.directories[deepest], name));
  }
  if (found.empty()) co_return NoSnapshotNamed(name, path);
  source.snapshot = found[0];
  size_t level = deepest;
  for (; level > 0 && live.directories[level].value != source.snapshot.record().area(); --level) {
    CO_TRY_ASSIGN(found, co_await SnapshotsOver(shared, live.directories[level - 1], name));
    if (found.empty() || found[0].number() != source.snapshot.number()) break;
  }
  for (; level <= deepest; ++level) {
    CO_TRY_ASSIGN(const bool there, co_await FindInSnapshot(shared, live, level, source));
    if (there) co_return true;
  }
  co_return false;
}

// Returns the NAME in a path that leads through .snapshots/NAME. Also sets `*snapshot` if the directory above
// .snapshots is in a snapshot of that name.
Task<std::string> FindEntrance(Shared& shared, const std::string& original, pb::SnapshotInfo* snapshot) {
  const std::string text = "/" + original + "/", part = "/" + std::string(client::kSnapshotListName) + "/";
  std::string name;
  for (size_t at = text.find(part); at != text.npos && !snapshot->number(); at = text.find(part, at + 1)) {
    const size_t begin = at + part.size();
    name = text.substr(begin, text.find('/', begin) - begin);
    const Result<InodeId> directory = co_await WalkToLiveDirectory(shared, text.substr(0, at + 1));
    if (!directory || name.empty()) continue;
    const auto found = co_await SnapshotsOver(shared, *directory, name);
    if (found && !found->empty()) *snapshot = found->front();
  }
  co_return name;
}

Task<Result<bool>> FindByPath(Shared& shared, const LivePath& live, const std::string& original, RevertSource& source) {
  const auto is_inside = [&](InodeId inode) {
    return shared.engine->OriginOf(inode).snapshot == source.snapshot.number();
  };
  const Result<client::Attr> top = co_await shared.Walk(original, false);
  if (!top && (top.error().code == ErrorCode::kNotFound || top.error().code == ErrorCode::kNotDirectory))
    co_return false;
  CO_TRY_ASSIGN(source.top, top);
  if (!is_inside(top->inode)) co_return false;  // a symbolic link led out of the snapshot
  source.directory = live.directories.back();
  CO_TRY_ASSIGN(const bool returns, co_await IsRemovedArea(shared, *top));
  if (live.IsDirectory() && S_ISDIR(top->mode) && !returns) co_return true;
  if (live.names.empty()) co_return false;
  const size_t first = std::min(live.depth(), live.names.size() - 1);
  source.directory = live.directories[first];
  source.way.emplace_back(live.names.back(), *top);
  CO_TRY_ASSIGN(const Shared::Place place, co_await shared.WalkParent(original));
  for (size_t i = live.names.size() - 1; i-- > first;) {
    const bool nearest = source.way.size() == 1;
    const InodeId below = nearest ? place.parent : source.way.back().second.inode;
    CO_TRY_ASSIGN(const client::Attr above, co_await shared.engine->Lookup(shared.cred, below, nearest ? "." : ".."));
    if (!is_inside(above.inode)) co_return false;
    source.way.emplace_back(live.names[i], above);
  }
  std::ranges::reverse(source.way);
  co_return true;
}

}  // namespace

Task<Result<bool>> IsRemovedArea(Shared& shared, const client::Attr& then) {
  if (!then.is_area) co_return false;
  const Result<client::Attr> now = co_await shared.engine->GetAttr(shared.cred, LiveInode(shared, then.inode));
  if (!now && EndsTreeWork(now.error())) co_return Fail(now.error());
  co_return now ? now->nlink == 0 : IsGone(now.error());
}

Task<Result<RevertSource>> FindSource(Shared& shared, const std::string& path, const std::string& snapshot) {
  RevertSource source;
  std::string name = snapshot;
  if (snapshot.contains('/')) name = co_await FindEntrance(shared, snapshot, &source.snapshot);
  if (snapshot.empty()) co_return Fail(ErrorCode::kInvalidArgument, "the snapshot's name is empty");
  CO_TRY_ASSIGN(const LivePath live, co_await WalkAsFarAsLive(shared, path));
  if (name.empty()) co_return NoSnapshotNamed(snapshot, path);
  bool there = false;
  if (source.snapshot.number()) {
    CO_TRY_ASSIGN(there, co_await FindByPath(shared, live, snapshot, source));
  } else {
    CO_TRY_ASSIGN(there, co_await FindByName(shared, path, live, name, source));
  }
  if (!there)
    co_return Fail(ErrorCode::kNotFound,
                   "snapshot '" + name + "' has no " + path + ": choose another one, or restore the directory above");
  if (live.blocked && source.way.size() > 1)
    co_return Fail(ErrorCode::kNotDirectory,
                   live.names[live.depth()] + " is no longer a directory: restore that instead");
  co_return source;
}

}  // namespace shoal::api_internal
