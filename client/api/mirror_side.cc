#include "client/api/mirror_side.h"

#include <fmt/format.h>

#include "client/api/trees.h"
#include "common/base/checksum.h"
#include "common/base/printable.h"

namespace shoal::api_internal::mirror {
namespace {

Task<void> TakeTurns(Round& round, size_t& next, size_t count, const std::function<Task<Status>(size_t)>& each,
                     Status& outcome) {
  while (outcome && next < count) {
    const size_t mine = next++;
    if (mine % 64 == 63) co_await round.loop.Yield();  // most turns of a comparison wait for nothing
    Status done = round.GoesOn();
    if (done) done = co_await each(mine);
    if (outcome) outcome = std::move(done);
  }
}

Task<int64_t> ClockOf(client::Engine& engine) { co_return engine.Clock(); }

}  // namespace

bool Item::LooksLike(const Item& other) const {
  if (mode != other.mode || uid != other.uid || gid != other.gid) return false;
  return IsDirectory() || (size == other.size && mtime_ns == other.mtime_ns && rdev == other.rdev);
}

bool Changes::Spare(const Item& before, const Item& after) const {
  if (!before || before.origin != after.origin || inodes.contains(before.origin)) return false;
  return before.LooksLike(after) && !(anywhere && before.IsDirectory());  // a live file may be newer than the list
}

Item Side::ItemOf(const client::Attr& attr) const {
  return {.inode = attr.inode,
          .origin = engine.OriginOf(attr.inode).inode,
          .size = attr.size,
          .rdev = attr.rdev,
          .atime_ns = attr.atime_ns,
          .mtime_ns = attr.mtime_ns,
          .mode = attr.mode,
          .uid = attr.uid,
          .gid = attr.gid,
          .nlink = attr.nlink,
          .no_xattrs = attr.no_xattrs};
}

Task<Result<Item>> Side::AsItem(Task<Result<client::Attr>> asked) {
  CO_TRY_ASSIGN(const client::Attr attr, co_await asked);
  co_return ItemOf(attr);
}

Task<Result<Item>> Side::Top() {
  Result<Item> top = co_await Call([&] { return AsItem(place.shared->Walk(place.path, true)); });
  if (top && !top->IsDirectory()) top = Fail(ErrorCode::kNotDirectory);
  if (top && top->inode != top->origin) top = Fail(ErrorCode::kInvalidArgument, "name a directory outside .snapshots");
  if (!top) co_return About(Printable(place.shown), top.error());
  co_return top;
}

Task<Result<Item>> Side::Stat(InodeId inode) {
  return Call([this, inode] { return AsItem(engine.GetAttr(cred, inode)); });
}

Task<Result<Item>> Side::InSnapshot(uint64_t snapshot, InodeId origin) {
  return Call([this, snapshot, origin] { return AsItem(engine.GetAttr(cred, engine.NumberOf({snapshot, origin}))); });
}

Task<Result<Item>> Side::Find(InodeId directory, const std::string& name) {
  Result<Item> found = co_await Call([&] { return AsItem(engine.Lookup(cred, directory, name)); });
  if (!found && found.error().code == ErrorCode::kNotFound) co_return Item();
  co_return found;
}

Task<Result<std::vector<std::pair<std::string, Item>>>> Side::List(InodeId directory, std::optional<uint64_t>& cookie) {
  return Call([this, directory, &cookie] { return ListHere(directory, cookie); });
}

Task<Result<std::vector<std::pair<std::string, Item>>>> Side::ListHere(InodeId directory,
                                                                       std::optional<uint64_t>& cookie) {
  CO_TRY_ASSIGN(client::DirPage page,
                co_await engine.ReadDir(cred, directory, cookie.value_or(0), kListEntries, kListBytes, true));
  std::vector<std::pair<std::string, Item>> items;
  for (client::DirEntry& entry : page.entries) {
    if (!entry.attr.inode) {
      CO_TRY_ASSIGN(entry.attr, co_await engine.GetAttr(cred, entry.inode));
    }
    items.emplace_back(std::move(entry.name), ItemOf(entry.attr));
    cookie = entry.cookie;
  }
  if (page.end || items.empty()) cookie.reset();
  co_return items;
}

Task<Result<XattrMap>> Side::Xattrs(const Item& item) {
  XattrMap all;
  if (item.no_xattrs) co_return all;
  CO_TRY_ASSIGN(const auto names, co_await Call([&] { return engine.ListXattr(cred, item.inode); }));
  for (const std::string& name : names) {
    CO_TRY_ASSIGN(all[name], co_await Call([&] { return engine.GetXattr(cred, item.inode, name); }));
  }
  co_return all;
}

Task<Result<std::string>> Side::Readlink(InodeId inode) {
  return Call([this, inode] { return engine.Readlink(cred, inode); });
}

Task<Result<client::Opened>> Side::Open(InodeId inode, int flags) {
  return Call([this, inode, flags] { return engine.Open(cred, inode, flags); });
}

Task<Status> Side::Close(client::Opened& file) {
  return Call([this, &file] { return engine.Release(std::move(file.handle)); });
}

Task<Result<Changes>> Side::ListChanges(InodeId directory, uint64_t from, uint64_t to) {
  pb::ListChangesRequest request;
  request.set_inode(directory.value);
  request.set_from(from);
  request.set_to(to);
  for (Changes changes;;) {
    CO_TRY_ASSIGN(const auto part, co_await Call([&] { return engine.ListChanges(cred, request); }));
    for (const uint64_t inode : part.inodes()) changes.inodes.insert(InodeId(inode));
    changes.anywhere |= part.anywhere();
    if (!part.has_next()) co_return changes;
    *request.mutable_place() = part.next();
  }
}

Task<int64_t> Side::Clock() {
  return Call([this] { return ClockOf(engine); });
}

Status Round::GoesOn() const {
  if (work->given_up) return Fail(ErrorCode::kCancelled, "the round was given up");
  if (!locked || target.engine.HoldsLocks(locked, lock_owner, true)) return {};
  return Fail(ErrorCode::kUnavailable, "the lock on the target was lost with the connection: run the mirror again");
}

Task<Status> Round::ForEach(size_t count, size_t width, std::function<Task<Status>(size_t)> each) {
  TaskGroup workers(loop);
  Status outcome;
  size_t next = 0;
  while (outcome && next < count && workers.size() < width) workers.Spawn(TakeTurns(*this, next, count, each, outcome));
  co_await workers.Join();
  co_return outcome;
}

std::string Round::PartName(const std::string& name) const {
  return fmt::format("{}{:016x}", part_prefix, Checksum(name, part_seed));
}

std::string Round::Shown(const client::TreePath& path) const {
  const std::string &top = target.place.shown, below = path.Text();
  return Printable(below.empty() || top.ends_with('/') ? top + below : top + "/" + below);
}

std::unexpected<Error> About(const std::string& what, const Error& error) {
  return Fail(error.code, what + ": " + ToFsError(error).message, error.reason);
}

}  // namespace shoal::api_internal::mirror
