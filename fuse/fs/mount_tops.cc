#include "fuse/fs/mount_tops.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "common/os/mount_info.h"
#include "fuse/fs/mount_fs.h"

namespace shoal::fuse {
namespace {

// Goes by the modes alone. May wait for the mount, if `mountpoint` lies within it.
bool MayReach(const client::Cred& user, const std::filesystem::path& mountpoint) {
  for (std::filesystem::path above = mountpoint; above.has_relative_path();) {
    above = above.parent_path();
    struct stat st {};
    client::Attr attr;
    if (stat(above.c_str(), &st) != 0) return false;
    attr.mode = st.st_mode;
    attr.uid = st.st_uid;
    attr.gid = st.st_gid;
    if (!client::ModeAllows(attr, user, X_OK)) return false;
  }
  return true;
}

}  // namespace

Task<std::vector<InodeId>> MountTops::Find(client::Cred user) {
  const std::vector<MountEntry> mounts = MountsOf(fs_.device());
  std::vector<InodeId> tops{fs_.root()};
  std::vector<std::pair<InodeId, std::string>> places;
  std::vector<std::string> keys;
  for (const MountEntry& mount : mounts) {
    const std::string& key = keys.emplace_back(mount.id + mount.root);
    // Insert it first, since a refused lookup calls this again.
    if (known_.try_emplace(key).second) {
      const InodeId top = co_await Resolve(mount.root);
      known_[key] = top;
    }
    if (known_[key]) places.emplace_back(known_[key], mount.mountpoint);
  }
  std::ranges::sort(keys);
  std::erase_if(known_, [&](const auto& one) { return !std::ranges::binary_search(keys, one.first); });
  if (std::ranges::all_of(places, [&](const auto& one) { return one.first == fs_.root(); })) co_return tops;
  auto keep_reachable = [places, user] {
    auto reachable = places;
    std::erase_if(reachable, [&](const auto& one) { return !MayReach(user, one.second); });
    return reachable.empty() ? places : reachable;
  };
  places = co_await fs_.processes().Ask(decltype(places)(), std::move(keep_reachable));
  for (const auto& [top, mountpoint] : places) {
    if (!std::ranges::contains(tops, top)) tops.push_back(top);
  }
  co_return tops;
}

Task<InodeId> MountTops::Resolve(std::string root) {
  const client::Cred cred;
  const std::filesystem::path path = std::filesystem::path(root).relative_path();
  InodeId inode = fs_.root();
  bool above_top = fs_.has_top();
  for (const std::filesystem::path& name : path) {
    if (std::exchange(above_top, false)) continue;
    const Result<client::Attr> found = co_await fs_.engine().Lookup(cred, inode, name.native());
    if (!found) co_return InodeId();
    inode = found->inode;
  }
  co_return inode;
}

}  // namespace shoal::fuse
