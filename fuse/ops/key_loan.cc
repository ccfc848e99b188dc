#include "fuse/ops/key_loan.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/os/descriptor.h"
#include "common/os/mount_info.h"
#include "common/os/system_calls.h"
#include "fuse/proc/files.h"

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

struct Borrower {
  client::Cred cred;
  LentPlace place;
};

Result<Borrower> ReadBorrower(const client::Cred& caller, int directory, const std::string& device) {
  // Read the caller's groups from /proc again, as cached groups could be those of an earlier process.
  const client::Cred cred = ReadCred(caller.uid, caller.gid, caller.thread);
  if (!cred.thread || IsSandboxed(cred.thread)) return NoLoan("the command runs as root, or in a sandbox");
  TRY_ASSIGN(const LentPlace place, PlaceOfDescriptor(cred.thread, directory, device));
  return Borrower{cred, place};
}

}  // namespace

Task<Result<std::string>> LendKeyTo(MountFs& fs, client::Cred caller, int directory) {
  const Result<Borrower> unknown = NoLoan("it can't look into the command's process");
  CO_TRY_ASSIGN(const Borrower found, co_await fs.processes().Ask(unknown, [caller, directory, device = fs.device()] {
    return ReadBorrower(caller, directory, device);
  }));
  if (fs.engine().OriginOf(found.place.directory).snapshot) co_return NoLoan("it shows a snapshot");
  const bool read_only = fs.options().read_only || !found.place.writable;
  co_return co_await fs.engine().LendKey(found.cred, found.place.directory, read_only);
}

}  // namespace shoal::fuse
