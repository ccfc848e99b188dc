// KernelSizes: gives the kernel the sizes of files that other mounts change.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <unordered_set>
#include <vector>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/notifier.h"

namespace shoal::fuse {

class MountFs;

// An answer is no safe way to tell a size. The kernel discards it if a write or an invalidation has come between
// (attr_version in Linux's fs/fuse/inode.c), and read(2) and lseek(2) then go on with the old size. If it accepts a new
// size, it zeroes what it has cached behind that, which by then may be good bytes. So the kernel gets the size of an
// open file before the answer:
//
//  - A larger one by FUSE_NOTIFY_STORE, once for each lease.
//  - No notification lowers a size. So a thread of the mount looks up a secret name in any of its mount points, which
//    is answered with the file, until statx(2) shows that the kernel has accepted that answer. If no mount point can be
//    reached, the other answers must do.
//
// Both may then wait for a locked page, but have set the size before. So nobody waits for a thread that sleeps.
//
// Owner: MountFs; on the mount's loop. No errors.
class KernelSizes {
 public:
  // What the kernel does with the attributes in an answer.
  enum class Use {
    kRead,    // GETATTR through a handle: it goes on with the size that it has afterwards
    kCheck,   // another GETATTR, or LOOKUP: it may check permissions by what it has afterwards
    kForced,  // CREATE, LINK: it never discards them, however late their thread runs
    kSet,     // SETATTR: the same. No write is under way, and a truncation keeps pages from being dropped
  };

  explicit KernelSizes(MountFs& fs);

  // Comes before an answer to `thread` with these attributes, which it may renew, or mark as not to be cached.
  Task<void> Prepare(client::Attr* attr, uint32_t thread, Use use);
  // Whether the kernel's size is no smaller than the true one.
  bool IsSized(InodeId file) const;
  // Whether a listing, which can't wait, may give them.
  bool MayList(const client::Attr& attr) const;
  // They are being given; before Nodes::Told. `thread` is 0 for a listing.
  void Told(const client::Attr& attr, uint32_t thread, bool forced);
  // The kernel is about to learn from another answer that the file has at least this size.
  void Reaches(InodeId file, uint64_t size);
  // The same for direct I/O, during which the kernel accepts other answers with the new size.
  void ReachesDirectly(InodeId file, uint64_t size);
  // Comes before the answer to a READ that fills pages up to `end`. The kernel zeroes what they have behind its size
  // when it writes them out, or makes the file longer.
  Task<void> FillsPages(client::Attr attr, uint64_t end);
  // Comes before the answer to an OPEN with O_TRUNC.
  Task<void> Emptied(InodeId file);

  // Tells the kernel that the file has at least this size.
  void Extend(InodeId file, uint64_t size);
  // The same, and waits for that. False: the kernel may not have it yet.
  Task<bool> ExtendNow(InodeId file, uint64_t size);
  // Whether the kernel may take the file for longer. It would then give programs the zeros behind a short read.
  bool MayBeTooLong(InodeId file, uint64_t size) { return lowering_.contains(file) || Of(file, size).most > size; }
  // Until it does not. Asks no server, so the caller may hold up a recall.
  Task<void> Lower(client::Attr attr);
  // Meanwhile a write within the file must wait, as its answer would make the kernel discard the size.
  bool IsLowering(InodeId file) const { return !lowering_.empty() && lowering_.contains(file); }
  Task<void> AwaitLowered(InodeId file);
  // A thread that was given a smaller size zeroes the page behind it whenever it runs, also if that has new bytes.
  bool MayZero(InodeId file) const {
    const auto found = files_.find(file);
    return found != files_.end() && found->second.lowered;
  }
  // Until Lower's thread has done so, or waits for the page of a write. Comes before the lease is given up.
  Task<void> AwaitZeroing(InodeId file);
  // Comes before the answer to a write of that range, if MayZero.
  Task<void> UndoZeroing(InodeId file, uint64_t offset, uint64_t length);

  // A LOOKUP of such a name is Lower's own, and is answered with AnswerProbe. Nothing: there is no such name.
  bool IsProbe(std::string_view name) const { return name.starts_with(probe_prefix_); }
  std::optional<client::Attr> AnswerProbe(const std::string& name, uint32_t thread);

  void Forgotten(InodeId file) {
    files_.erase(file);
    stores_.erase(file);
  }

 private:
  using Access = std::tuple<uint32_t, uint32_t, uint32_t, uint32_t>;  // mode, user, group, links
  struct File {
    uint64_t most = 0;              // the kernel's size is no larger
    std::optional<uint64_t> sized;  // the lease clock when it was no smaller than the true one
    Access access{};                // as told last
    bool lowered = false;           // see MayZero
    NotificationPtr probe;          // the last one that was answered,
    uint32_t prober = 0;            // and its thread
    uint64_t written = 0;           // by direct I/O since, up to here
  };
  struct Store {
    NotificationPtr sent;
    uint64_t size = 0;
    bool sleeps = false;
    bool IsPast() const { return sleeps || sent->done; }
  };
  struct Probe;

  static Access AccessOf(const client::Attr& attr) { return {attr.mode, attr.uid, attr.gid, attr.nlink}; }
  bool IsChangeable(const client::Attr& attr) const;
  // `size`: the true one, in case only an earlier worker has told the kernel of the file.
  File& Of(InodeId file, uint64_t size);
  client::Attr Renewed(const client::Attr& attr) const;
  Task<void> Raise(client::Attr attr, uint64_t clock);
  // False: nothing was sent, since too many wait for a page.
  bool BeginStore(InodeId file, uint64_t size);
  // Those that were begun until now. False: one has not run in time.
  Task<bool> AwaitStores(InodeId file);
  // False: another try is of no use now.
  Task<bool> TryLower(client::Attr attr);

  MountFs& fs_;
  std::unordered_map<InodeId, File> files_;  // regular ones that the kernel knows
  std::unordered_map<InodeId, std::vector<std::shared_ptr<Store>>> stores_;
  std::unordered_set<InodeId> lowering_;
  WaitList lowered_;
  const std::string probe_prefix_;
  uint64_t probes_begun_ = 0;
  std::unordered_map<std::string, std::shared_ptr<Probe>> probes_;  // by name, until that is looked up
  Notifications stuck_probes_;                                      // that were given up before that
};

}  // namespace shoal::fuse
