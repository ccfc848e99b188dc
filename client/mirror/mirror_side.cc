#include "client/mirror/mirror_side.h"

#include "client/trees/attributes.h"
#include "common/base/checksum.h"
#include "common/base/printable.h"
#include "common/cluster/file_flags.h"

namespace shoal::api_internal::mirror {
namespace {

std::string PathBelow(const std::string& top, const client::TreePath& path) {
  const std::string below = path.Text();
  return Printable(below.empty() || top.ends_with('/') ? top + below : top + "/" + below);
}

Task<int64_t> ClockOf(client::Engine& engine) { co_return engine.Clock(); }

}  // namespace

bool Item::LooksLike(const Item& other) const {
  if (mode != other.mode || uid != other.uid || gid != other.gid) return false;
  return IsDirectory() || (size == other.size && mtime_ns == other.mtime_ns && rdev == other.rdev);
}

bool Spares(const ChangedInodes& changes, const Item& before, const Item& after) {
  if (!before || before.origin != after.origin || changes.inodes.contains(before.origin)) return false;
  // Compare the attributes too, since a live file may have changed after `changes` was listed.
  return before.LooksLike(after) && !(changes.anywhere && before.IsDirectory());
}

Item Side::ItemOf(const client::Attr& attr) const { return {attr, engine.OriginOf(attr.inode).inode}; }

void Side::NoteFailedRead(InodeId inode, Error& error) {
  const ErrorCode code = error.code;
  if (code == ErrorCode::kAccessDenied || code == ErrorCode::kCorrupt || code == ErrorCode::kIo ||
      code == ErrorCode::kNoReplica)
    unreadable.try_emplace(inode, error);
  else if (IsRetryable(code)) error = About("cannot read from " + Printable(place.shown), error).error();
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
  return Read(directory, [this, directory, &cookie] { return ListHere(directory, cookie); });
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

Task<Result<client::Xattrs>> Side::Xattrs(const client::Attr& of) {
  if (of.no_xattrs) co_return client::Xattrs();
  CO_TRY_ASSIGN(client::Xattrs all, co_await Read(of.inode, [&] { return AllXattrs(*place.shared, of); }));
  std::erase_if(all, [](const auto& one) { return one.first == kFlagsXattr; });
  co_return all;
}

Task<Result<std::string>> Side::Readlink(InodeId inode) {
  return Call([this, inode] { return engine.Readlink(cred, inode); });
}

Task<Result<client::Opened>> Side::Open(InodeId inode, int flags) {
  return Read(inode, [this, inode, flags] { return engine.Open(cred, inode, flags); });
}

Task<Status> Side::Close(client::Opened& file) {
  return Call([this, &file] { return engine.Release(std::move(file.handle)); });
}

Task<Result<ChangedInodes>> Side::ListChanges(InodeId directory, uint64_t from, uint64_t to) {
  const Work to_the_end;
  co_return co_await Call([&] { return ListChangedInodes(*place.shared, to_the_end, directory, from, to); });
}

Task<int64_t> Side::Clock() {
  return Call([this] { return ClockOf(engine); });
}

Status Round::GoesOn() const {
  if (work->given_up) return Fail(ErrorCode::kCancelled, "the round was given up");
  if (!locked || target.engine.HoldsLocks(locked, lock_owner, true)) return {};
  return Fail(ErrorCode::kUnavailable, "the lock on the target was lost with the connection: run the mirror again");
}

bool Round::LeavesOut(const Item& original, const client::TreePath& path) {
  const auto found = source.unreadable.find(original.inode);
  if (found == source.unreadable.end()) return false;
  left_out.try_emplace(original.origin, About(PathBelow(source.place.shown, path), found->second).error().message);
  return true;
}

std::string Round::PartName(const std::string& name) const {
  return client::TemporaryName(part_prefix, Checksum(name, part_seed));
}

std::string Round::Shown(const client::TreePath& path) const { return PathBelow(target.place.shown, path); }

std::unexpected<Error> About(const std::string& what, const Error& error) {
  return Fail(error.code, what + ": " + ToFsError(error).message, error.reason);
}

}  // namespace shoal::api_internal::mirror
