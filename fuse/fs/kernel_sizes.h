// KernelSizes: sets the size and the permissions that the kernel has for a file, outside of any answer.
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

// There are two ways:
//
//  - A store (FUSE_NOTIFY_STORE) raises the size.
//  - No notification lowers a size or sets a mode. So in a probe, a thread of the mount looks up a secret name in any
//    of its mount points, which is answered with the file, until statx(2) shows that the kernel has accepted that
//    answer. If no mount point can be reached, the other answers must do.
//
// Both may then wait for a locked page, but have set the size before. So nobody waits for a thread that sleeps.
//
// Owner: MountFs; on the mount's loop. The caller keeps the KernelFile while it waits. No errors.
class KernelSizes {
 public:
  explicit KernelSizes(MountFs& fs);

  // Makes the bounds if only an earlier worker has told the kernel of the file. `size` is the true size.
  KernelFile::SizeBounds& BoundsOf(KernelFile& file, uint64_t size);

  // Tells the kernel that the file has at least this size. False: nothing was sent, as too many stores wait for a page.
  bool BeginStore(KernelFile& file, uint64_t size);
  // Waits for the stores that have begun until now. False: one has not run in time.
  Task<bool> AwaitStores(KernelFile& file);
  // Both of these. False: the kernel may not have the size yet.
  Task<bool> Store(KernelFile& file, uint64_t size);

  // Whether the kernel may take the file for longer. It would then give programs the zeros behind a short read.
  bool MayBeTooLong(KernelFile& file, uint64_t size) {
    return file.in_flight.probing || BoundsOf(file, size).most > size;
  }
  // Probes until the kernel does not. Asks no server, so the caller may hold up a recall.
  Task<void> Lower(KernelFile& file, client::Attr attr);
  // Probes once, so that the kernel may take the file's permissions. If the file is not settled, its size must be one
  // that KernelFiles::Settle has been given. False: another probe is of no use now.
  Task<bool> ProbeOnce(KernelFile& file, client::Attr attr);
  // Woken whenever InFlight::probing or InFlight::permitting falls.
  WaitList& probed() { return probed_; }
  // Waits until the last probe's thread has zeroed the page behind the new size, or waits for the page of a write.
  // Comes before the lease is given up.
  Task<void> AwaitZeroing(const KernelFile& file);

  // A LOOKUP of such a name is a probe's own, and is answered with AnswerProbe. Nothing: there is no such name.
  bool IsProbe(std::string_view name) const { return name.starts_with(probe_prefix_); }
  std::optional<client::Attr> AnswerProbe(const std::string& name, uint32_t thread);
  // Such a name that no probe has.
  std::string MissingName() const { return probe_prefix_; }

 private:
  struct Probe;

  Task<void> BeginProbing(KernelFile& file);
  void EndProbing(KernelFile& file);
  // False: another try is of no use now.
  Task<bool> TryProbe(KernelFile& file, client::Attr attr, bool lowers);

  MountFs& fs_;
  WaitList probed_;
  const std::string probe_prefix_;
  uint64_t probes_begun_ = 0;
  std::unordered_map<std::string, std::shared_ptr<Probe>> probes_;  // by name, until that is looked up
  Notifications stuck_probes_;                                      // that were given up before that
};

}  // namespace shoal::fuse
