#include "client/restore/live_path.h"

namespace shoal::api_internal {
namespace {

std::unexpected<Error> InASnapshot(const std::string& path) {
  return Fail(ErrorCode::kReadOnly, path + " is in a snapshot: give the path without .snapshots/NAME");
}

// Pushes the components of `path` onto `stack` in reverse, so that the first one ends up on top.
void StackNames(std::string_view path, std::vector<std::string>& stack) {
  while (!path.empty()) {
    const size_t start = path.rfind('/') + 1;
    if (start < path.size()) stack.emplace_back(path.substr(start));
    path = path.substr(0, start ? start - 1 : 0);
  }
}

}  // namespace

std::string LivePath::Below(size_t level) const {
  std::string text;
  for (size_t i = level; i < names.size(); ++i) text += (i > level ? "/" : "") + names[i];
  return text;
}

Task<Result<LivePath>> WalkAsFarAsLive(Shared& shared, std::string path) {
  LivePath live;
  live.directories.push_back(shared.root);
  std::vector<std::string> rest;
  if (path.ends_with('/')) rest.emplace_back(".");  // makes the loop follow a final symbolic link
  StackNames(path, rest);
  for (int links = 0; !rest.empty();) {
    const std::string name = std::move(rest.back());
    rest.pop_back();
    if (name == ".") continue;
    const bool exists = live.IsDirectory();
    if (name == "..") {
      if (!exists) co_return Fail(ErrorCode::kNotFound, "there is no directory " + live.Below(0));
      if (live.names.empty()) continue;
      live.names.pop_back();
      live.directories.pop_back();
      continue;
    }
    live.names.push_back(name);
    if (!exists) continue;
    const Result<client::Attr> found = co_await shared.engine->Lookup(shared.cred, live.directories.back(), name);
    if (!found && found.error().code != ErrorCode::kNotFound) co_return Fail(found.error());
    if (!found) continue;
    if (S_ISDIR(found->mode)) {
      live.directories.push_back(found->inode);
    } else if (S_ISLNK(found->mode) && !rest.empty()) {
      if (++links > kMaxLinks) co_return Fail(ErrorCode::kTooManySymlinks, "too many symbolic links at " + name);
      CO_TRY_ASSIGN(const std::string target, co_await shared.engine->Readlink(shared.cred, found->inode));
      if (target.starts_with('/')) live.directories.resize(1);
      live.names.resize(live.depth());
      StackNames(target, rest);
    } else {
      live.blocked = true;
    }
  }
  if (!IsLive(shared, live.directories.back())) co_return InASnapshot(path);
  co_return live;
}

Task<Result<InodeId>> WalkToLiveDirectory(Shared& shared, std::string path) {
  CO_TRY_ASSIGN(const client::Attr found, co_await shared.Walk(path, true));
  if (!S_ISDIR(found.mode)) co_return Fail(ErrorCode::kNotDirectory, path + " is not a directory");
  if (!IsLive(shared, found.inode)) co_return InASnapshot(path);
  co_return found.inode;
}

}  // namespace shoal::api_internal
