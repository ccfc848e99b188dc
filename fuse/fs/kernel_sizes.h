// KernelSizes: sets the size and the permissions that the kernel has for a file, without waiting for the kernel to ask.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/kernel_file.h"

namespace shoal::fuse {

class MountFs;

// Sets a file's attributes in the kernel, in one of two ways.
//
// A "store" is a FUSE_NOTIFY_STORE, which can only raise the size.
//
// A "probe" lowers the size or sets the permissions, which no notification can do. A thread of the mount looks up a
// secret name under one of the mount points, and the mount answers with the file's inode and attributes. This is
// repeated, within limits, until statx(2) shows that the kernel has accepted them. If no mount point can be reached,
// the kernel gets the attributes only from ordinary answers.
//
// A store, or a probe that lowers the size, may block on a locked page, but only after it has set the size. So callers
// stop waiting for the thread once it is blocked in the kernel (IsBlocked).
//
// Owned by MountFs, and used on the mount's event loop. The caller must keep the KernelFile alive while it waits.
class KernelSizes {
 public:
  explicit KernelSizes(MountFs& fs);

  // Returns what is known of the size that the kernel has cached for the file. Creates that record if there is none, as
  // when the kernel got the file from the mount's previous process. `size` is the file's true size.
  KernelFile::SizeBounds& BoundsOf(KernelFile& file, uint64_t size);

  // Starts a FUSE_NOTIFY_STORE that raises the kernel's size of the file to at least `size`, unless the kernel is known
  // to have that already. Returns false, and sends nothing, if too many earlier ones are still blocked on a page.
  bool BeginStore(KernelFile& file, uint64_t size);
  // Waits until each FUSE_NOTIFY_STORE begun so far for the file has set the size. Returns false on a timeout.
  Task<bool> AwaitStores(KernelFile& file);
  // Raises the kernel's size of the file to at least `size`, and waits for that (BeginStore, then AwaitStores). Returns
  // false if the kernel may not have the size yet.
  Task<bool> Store(KernelFile& file, uint64_t size);

  // Returns whether the kernel's size of the file may be larger than `size`. The kernel would then pad a short read
  // with zeros, and give those to programs.
  bool MayBeTooLong(KernelFile& file, uint64_t size) {
    return file.in_flight.probing || BoundsOf(file, size).most > size;
  }
  // Tries, a limited number of times, to lower the kernel's size of the file to the true size, by having a thread of
  // the mount look the file up. Contacts no server, so the caller may delay a lease recall meanwhile.
  Task<void> Lower(KernelFile& file, client::Attr attr);
  // Like Lower, but tries for longer, and fails if the kernel's size may still be too large. A short read for the page
  // cache must then fail too. The kernel repeats such a read once before it reports the error to the program.
  Task<Status> ExpectLowered(KernelFile& file, client::Attr attr);
  // Makes one attempt to set the permissions of `attr` in the kernel. If a direct write may be unfinished
  // (file.IsSettled is false), the caller must first pass `attr` to KernelFiles::Settle. Returns false if another
  // attempt would be useless now.
  Task<bool> ProbeOnce(KernelFile& file, client::Attr attr);
  // Returns the wait list that is woken whenever an attempt to set a file's size or permissions in the kernel by a
  // lookup ends (InFlight::probing and InFlight::permitting).
  WaitList& probed() { return probed_; }
  // To lower the file size cached in the kernel, a thread of the mount looks the file up. That thread then zeroes the
  // cached page beyond the new size. Waits until it has done so, or is blocked on a page that a write has locked. Call
  // it before giving up the file's lease.
  Task<void> AwaitZeroing(const KernelFile& file);

  // Returns whether `name` is one of the made-up names that the mount's own threads look up in order to set a file's
  // attributes in the kernel. Answer such a LOOKUP with the attributes from AnswerProbe, or as a missing name if that
  // returns none.
  bool IsProbe(std::string_view name) const { return name.starts_with(probe_prefix_); }
  std::optional<client::Attr> AnswerProbe(const std::string& name, uint32_t thread);
  // Returns a name whose lookup the mount fails by itself: IsProbe is true for it, but it never stands for a file.
  std::string MissingName() const { return probe_prefix_; }

 private:
  struct Probe;

  Task<void> BeginProbing(KernelFile& file);
  void EndProbing(KernelFile& file);
  // Has a thread look up a made-up name that the mount answers with `attr`, to lower the kernel's size of the file if
  // `lowers`, and otherwise to set its permissions. Returns false if another try would be useless now.
  Task<bool> TryProbe(KernelFile& file, client::Attr attr, bool lowers);

  MountFs& fs_;
  WaitList probed_;
  const std::string probe_prefix_;
  uint64_t probes_begun_ = 0;
  std::unordered_map<std::string, std::shared_ptr<Probe>> probes_;  // running lookups, by their made-up name
  Notifications stuck_probes_;  // lookup threads that timed out before the mount answered their LOOKUP
};

}  // namespace shoal::fuse
