#include "tools/cli/borrow_key.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstring>

#include "common/base/ini.h"
#include "common/os/descriptor.h"

namespace shoal::cli {
namespace {

// Asks the Shoal mount that contains `path` for a key, by ioctl, and stores the key in an in-memory file. Returns that
// file's path, which is valid until the process exits.
Result<std::string> BorrowKey(const MountedPath& path) {
  const std::string& mountpoint = path.mountpoint;
  const Descriptor top(open(mountpoint.c_str(), O_PATH | O_CLOEXEC));
  Descriptor readable;
  for (std::string at = path.directory; !readable; at = ParentPath(at)) {
    readable = Descriptor(open(at.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!readable && at.size() <= mountpoint.size()) return Fail(ErrnoError(errno, at));
  }
  const auto lent = std::make_unique<fuse::LentKey>();
  lent->directory = top.get();
  if (ioctl(readable.get(), fuse::kIoctlLendKey, lent.get()) != 0) return Fail(ErrnoError(errno, mountpoint));
  if (!lent->key[0]) return Fail(ErrorCode::kAccessDenied, lent->refusal);
  Descriptor file(memfd_create("shoal key", MFD_CLOEXEC));
  if (!file || fchmod(file.get(), 0600) != 0 || write(file.get(), lent->key, strnlen(lent->key, sizeof lent->key)) < 0)
    return Fail(ErrnoError(errno, "keeping the key"));
  return "/proc/self/fd/" + std::to_string(file.Release());
}

}  // namespace

void TakeFromMount(const MountedPath& path, const fuse::MountInfo& info, const Options& options,
                   ClientSettings& settings) {
  const auto is_readable = [](const std::string& file) { return access(file.c_str(), R_OK) == 0; };
  const bool own_key = !is_readable(info.key_file) && is_readable(settings.key);
  settings.TakeFromConfig(options, SplitList(info.meta), own_key ? "" : info.key_file);
  settings.known->Learn(info.cluster_uuid);
  if (is_readable(settings.key) || options.SourceOf("key") == "--key") return;
  settings.lent_key = BorrowKey(path);
  if (!settings.lent_key || options.SourceOf("meta") == "--meta") return;
  // Add the metaserver addresses that came with the key from the mount. The mount may have failed over to a standby
  // whose address is otherwise only in files that this user can't read.
  for (const Address& primary : ClusterKey::Load(*settings.lent_key).value_or(ClusterKey()).meta) {
    if (std::ranges::count(settings.meta, primary.ToString()) == 0) settings.meta.push_back(primary.ToString());
  }
}

}  // namespace shoal::cli
