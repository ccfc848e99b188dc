#include "fuse/ops/key_loan.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/descriptor.h"
#include "common/os/mount_info.h"
#include "common/os/system_calls.h"
#include "fuse/base/creds.h"

namespace shoal::fuse {
namespace {

std::unexpected<Error> NoLoan(std::string_view why) { return Fail(ErrorCode::kAccessDenied, why); }

// Returns whether `thread` seems to be in a sandbox, whose limits on paths a key would bypass. The signs are another
// user namespace, or no_new_privs, which Landlock requires.
bool IsSandboxed(uint32_t thread) {
  const auto self = static_cast<uint32_t>(getpid());
  const auto gains_nothing = [](uint32_t one) { return ReadProcStatus(one).contains("\nNoNewPrivs:\t1"); };
  return ReadProc(thread, "uid_map") != ReadProc(self, "uid_map") || (gains_nothing(thread) && !gains_nothing(self));
}

struct LentPlace {
  InodeId directory;
  bool writable = false;
};

// Returns the directory that the caller has open as `descriptor`, and whether its mount is writable. One process serves
// many mounts, and the kernel does not say through which a request came, so the descriptor is the proof of which mount
// the caller can reach.
Result<LentPlace> PlaceOfDescriptor(uint32_t thread, int descriptor, const std::string& device) {
  const std::string process = fmt::format("/proc/{}", thread);
  const Descriptor own(open(fmt::format("{}/fd/{}", process, descriptor).c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
  if (!own) return NoLoan("it can't look into the command's process");
  const std::string info = ReadProc(static_cast<uint32_t>(ThreadId()), fmt::format("fdinfo/{}", own.get()).c_str());
  const std::vector<MountEntry> table = ReadMountTable(process);
  const auto mount =
      std::ranges::find_if(table, [&](const MountEntry& one) { return info.contains("\nmnt_id:\t" + one.id + "\n"); });
  struct statx st {};
  if (mount == table.end() || mount->device != device ||
      statx(own.get(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &st) != 0)
    return NoLoan("the directory is not in this mount");
  if (std::ranges::count(table, mount->id, &MountEntry::parent_id) > 0) return NoLoan("other mounts hide a part of it");
  return LentPlace{InodeId(st.stx_ino), mount->options.starts_with("rw")};
}

}  // namespace

Task<Result<std::string>> LendKeyTo(MountFs& fs, client::Cred caller, int directory) {
  // Read the caller's groups from /proc again, as cached groups could be those of an earlier process.
  caller = ReadCred(caller.uid, caller.gid, caller.process);
  if (!caller.process || IsSandboxed(caller.process)) co_return NoLoan("the command runs as root, or in a sandbox");
  Result<LentPlace> place;
  co_await fs.caches().OnThread([&] { place = PlaceOfDescriptor(caller.process, directory, fs.device()); });
  CO_TRY(place);
  if (fs.engine().OriginOf(place->directory).snapshot) co_return NoLoan("it shows a snapshot");
  co_return co_await fs.engine().LendKey(caller, place->directory, fs.options().read_only || !place->writable);
}

}  // namespace shoal::fuse
