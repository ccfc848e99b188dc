#include "fuse/mounting/overlap.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "client/base/attr.h"
#include "common/base/printable.h"
#include "common/os/mount_info.h"
#include "fuse/base/control.h"
#include "fuse/base/unix_socket.h"

namespace shoal::fuse {
namespace {

constexpr Duration kLongestMounting = 10s, kMountingCheck = 5ms;

std::string TagOf(const KeyTree& tree) { return fmt::format("{}/{:x}", tree.cluster, tree.root.value); }
std::string TagWithin(const KeyTree& tree) { return TagOf(tree) + "/"; }

// Returns the path with a slash at both ends.
std::string Normal(const std::string& subdir) {
  return std::filesystem::path("/./" + subdir + "/.").lexically_normal();
}

bool IsSnapshot(const std::string& path) { return path.contains(fmt::format("/{}/", client::kSnapshotListName)); }

// The source of a mount with fsname may say anything. If it names no directory, this assumes the widest.
std::string PathOf(const MountEntry& mount) { return Normal(ParseMountSource(mount.source).value_or({}).subdir); }

// Returns whether some user can enter both `other` and the new mount.
bool HaveCommonUser(const MountEntry& other, const MountOptions& options) {
  return other.owner == geteuid() || other.allow_other || options.allow_other.value_or(geteuid() == 0);
}

bool Overlaps(const MountEntry& other, const KeyTree& tree, const std::string& path) {
  const std::string other_path = PathOf(other);
  if (IsSnapshot(other_path) || !HasTag(other.device, tree.cluster)) return false;
  if (HasTag(other.device, TagOf(tree))) return path.starts_with(other_path) || other_path.starts_with(path);
  const auto is_others = [&](InodeId root) { return HasTag(other.device, TagOf({tree.cluster, root})); };
  return tree.root == kRootInode || is_others(kRootInode) || std::ranges::any_of(tree.outer, is_others) ||
         HasTag(other.device, TagWithin(tree));
}

}  // namespace

std::vector<std::string> OverlapTags(const MountOptions& options, const KeyTree& tree) {
  if (!options.share) return {};
  std::vector<std::string> tags{TagOf(tree), tree.cluster};
  for (const InodeId root : tree.outer) tags.push_back(TagWithin({tree.cluster, root}));
  return tags;
}

Task<Descriptor> LockMounting(EventLoop& loop, const MountOptions& options, const KeyTree& tree) {
  for (Duration waited = 0s; options.share && waited < kLongestMounting; waited += kMountingCheck) {
    Descriptor lock = BindUnix("@shoal-mounting/" + tree.cluster, SOCK_DGRAM);
    if (lock || errno != EADDRINUSE) co_return lock;
    co_await loop.Sleep(kMountingCheck);
  }
  co_return Descriptor();
}

Status CheckOverlap(const MountOptions& options, const KeyTree& tree, const std::string& device,
                    const std::string& why) {
  const std::string path = Normal(options.subdir);
  if (!options.share || IsSnapshot(path)) return {};
  for (const MountEntry& other : ReadMountTable()) {
    if (!other.is_shoal() || other.device == device || !HaveCommonUser(other, options)) continue;
    if ((options.read_only && other.options.starts_with("ro")) || !Overlaps(other, tree, path)) continue;
    return Fail(ErrorCode::kBusy,
                fmt::format("{} can't share a process with the mount at {}, as {}. cp and mv would destroy a file that "
                            "is copied from one to the same file in the other. Use that mount, or accept the risk with "
                            "-o nosharecache",
                            Printable(options.mountpoint), Printable(other.mountpoint),
                            why.empty() ? "their keys, options or versions differ" : why));
  }
  return {};
}

}  // namespace shoal::fuse
