// SnapshotNumbers: assigns inode numbers to the files and directories below `.snapshots`.
#pragma once

#include <algorithm>
#include <unordered_map>

#include "client/base/attr.h"
#include "client/journal/journal.h"
#include "client/session/key_user.h"
#include "common/base/result.h"

namespace shoal::client {

// On the metaserver, an inode has the same number in all snapshots. Programs and the kernel must tell these versions
// apart, so the client gives each a virtual number: a 32-bit prefix, followed by the low 32 bits of the real number.
// The prefix stands for the snapshot and the real high bits. It comes from a hash, so clients agree on it unless two
// hashes collide. Prefixes lie above the range that real inodes use so far, and are never reused.
//
// JavaScript rounds numbers from 2^53 on, and would mistake different files for hard links to one file. So small
// prefixes are assigned first, and large ones once three quarters of the small ones are taken.
//
// Owner: Session, which uses it to translate all requests and answers; runs on its event loop.
class SnapshotNumbers {
 public:
  // A snapshot, as reached through one particular `.snapshots` directory.
  struct View {
    uint64_t snapshot = 0;  // the snapshot's id; 0: the live tree; SnapshotInode::kList: `.snapshots` itself
    // The parent of the `.snapshots` directory through which the snapshot was reached, if known. The kernel allows a
    // directory only one parent, so a directory in a snapshot gets a different inode number for each `entry`. A file
    // gets one number per snapshot, so all paths to it share cached pages.
    InodeId entry;
    bool operator==(const View&) const = default;
  };

  // Restricts the prefixes (the upper 32 bits of inode numbers in snapshots) to values that no real inode can have yet.
  // Real numbers grow with `incarnation`, which rises each time the metadata is restored from a backup. Call it before
  // the first number is assigned.
  void UseIncarnation(uint32_t incarnation);
  void UseJournal(Journal* journal) { journal_ = journal; }
  void Inherit(JournalEntry entry);
  // Checks that this client can still assign inode numbers in further snapshots. Errors: kNotSupported, kTooLarge.
  Status CheckRoom() const;

  // Returns the inode number that programs see for inode `real` in the snapshot `view`, or `real` itself for the live
  // tree. Returns 0 if the cluster has no numbers left for snapshots (CheckRoom gives kNotSupported).
  InodeId NumberOf(View view, InodeId real);
  bool IsVirtual(InodeId number) const { return Find(number) != nullptr; }
  // Returns whether the inode is inside a snapshot and so never changes. That excludes a `.snapshots` directory itself.
  bool IsFrozen(InodeId number) const { return IsVirtual(number) && !IsList(number); }
  bool IsList(InodeId number) const { return ViewOf(number).snapshot == SnapshotInode::kList; }
  View ViewOf(InodeId number) const;
  InodeId RealOf(InodeId number) const;
  // Fails with kReadOnly if `number` is virtual, that is, a `.snapshots` directory or an inode in a snapshot.
  Status CheckLive(InodeId number) const;

  // If `request` names an inode in a snapshot, replaces the number that this client made up for it with the real one,
  // and sets Caller.snapshot. Don't pass the changed request in again. Returns the view with which Show translates the
  // answer. Errors: kReadOnly if the method is not allowed in snapshots; kInvalidArgument for a `.snapshots` directory
  // itself.
  template <typename Request>
  Result<View> Hide(pb::Method method, Request* request) const {
    View view;
    if (meanings_.empty()) return view;
    if constexpr (requires { request->new_parent(); }) {
      TRY(CheckLive(InodeId(request->new_parent())));
    }
    if constexpr (requires { request->parent(); }) request->set_parent(Hide(InodeId(request->parent()), &view));
    if constexpr (requires { request->inode(); }) request->set_inode(Hide(InodeId(request->inode()), &view));
    if (view.snapshot == 0) return view;
    TRY(CheckMethod(method, view));
    request->mutable_caller()->set_snapshot(view.snapshot);
    return view;
  }
  template <typename Response>
  void Show(View view, Response* response) {
    if (view.snapshot == 0) return;
    for (pb::Attr* attr : AttrsIn(response)) attr->set_inode(Show(view, attr->inode(), attr->mode()));
    if constexpr (std::is_same_v<Response, pb::ReadDirResponse>) ShowEntries(view, response);
  }

 private:
  struct Prefixes {
    uint64_t first = 0, end = 0;
    uint64_t size() const { return end - std::min(first, end); }
  };
  // Limit on the assigned prefixes (upper halves of inode numbers), each of which takes about 60 bytes of memory.
  static constexpr size_t kMaxPrefixes = 4'000'000;
  struct Meaning {
    View view;
    uint32_t high = 0;
    bool operator==(const Meaning&) const = default;
  };

  const Meaning* Find(InodeId number) const;
  // Returns the prefix (upper 32 bits of an inode number) in the range `among` that stands for `meaning`: a snapshot
  // and the upper bits of real inode numbers. If none is assigned yet, returns the free prefix to assign.
  uint64_t Probe(Prefixes among, const Meaning& meaning) const;
  static Status CheckMethod(pb::Method method, View view);
  uint64_t Hide(InodeId number, View* view) const;
  uint64_t Show(View view, uint64_t real, uint32_t mode);
  void ShowEntries(View view, pb::ReadDirResponse* response);

  Prefixes small_{1 << 20, 1 << 21};
  // These prefixes (upper halves of inode numbers) stay below 2^31, so that the numbers fit Java's signed longs.
  Prefixes large_{0x4000'0000, 0x8000'0000};
  // Maps each assigned prefix (upper half of an inode number) to the snapshot and real upper half that it stands for.
  std::unordered_map<uint32_t, Meaning> meanings_;
  Journal* journal_ = nullptr;
  std::vector<JournalEntry> records_;
};

}  // namespace shoal::client
