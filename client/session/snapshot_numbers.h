// SnapshotNumbers: the inode numbers of what is below `.snapshots`.
#pragma once

#include <algorithm>
#include <unordered_map>

#include "client/base/attr.h"
#include "client/journal/journal.h"
#include "client/session/key_user.h"
#include "common/base/result.h"

namespace shoal::client {

// To the metaserver an inode has one number in all snapshots. Programs and the kernel must tell them apart, so here
// each has a virtual one: its low 32 bits, behind a prefix that stands for the snapshot and the high bits. A prefix
// comes from a hash, so clients agree on it unless two collide. It names an incarnation that the cluster has not
// reached, so no real inode has it, and it is never given a second meaning.
//
// JavaScript rounds numbers from 2^53 on, and would take different files for hard links of one. So small prefixes are
// given first, and large ones only when those have run out.
//
// Owner: Session, which translates all requests and answers; lives on its loop.
class SnapshotNumbers {
 public:
  // A snapshot, as reached through one `.snapshots`. A plain value.
  struct View {
    uint64_t snapshot = 0;  // as in SnapshotInode
    // The directory of that `.snapshots`, if known. The kernel allows a directory only one parent, so directories have
    // other numbers in each view. Files don't, and share their cached pages.
    InodeId entry;
    bool operator==(const View&) const = default;
  };

  // Before the first number is given.
  void UseIncarnation(uint32_t incarnation);
  void UseJournal(Journal* journal) { journal_ = journal; }
  void Inherit(JournalEntry entry);
  // Whether more views may be entered. Errors: kNotSupported, kTooLarge.
  Status CheckRoom() const;

  // None if CheckRoom says kNotSupported.
  InodeId NumberOf(View view, InodeId real);
  bool IsVirtual(InodeId number) const { return Find(number) != nullptr; }
  // Virtual, and not a `.snapshots` itself: it never changes.
  bool IsFrozen(InodeId number) const { return IsVirtual(number) && !IsList(number); }
  bool IsList(InodeId number) const { return ViewOf(number).snapshot == SnapshotInode::kList; }
  View ViewOf(InodeId number) const;
  InodeId RealOf(InodeId number) const;
  // Errors: kReadOnly for a virtual one.
  Status CheckLive(InodeId number) const;

  // Puts the real number and Caller.snapshot into a request, which then is good for one call only. Gives the view of
  // the answer. Errors: kReadOnly, unless the method reads snapshots; kInvalidArgument for a `.snapshots`.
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
  static constexpr size_t kMaxPrefixes = 4'000'000;  // of some 60 bytes each
  struct Meaning {
    View view;
    uint32_t high = 0;
    bool operator==(const Meaning&) const = default;
  };

  const Meaning* Find(InodeId number) const;
  // The prefix that has this meaning, or else the free one that it would get.
  uint64_t Probe(Prefixes among, const Meaning& meaning) const;
  static Status CheckMethod(pb::Method method, View view);
  uint64_t Hide(InodeId number, View* view) const;
  uint64_t Show(View view, uint64_t real, uint32_t mode);
  void ShowEntries(View view, pb::ReadDirResponse* response);

  Prefixes small_{1 << 20, 1 << 21};
  Prefixes large_{0x4000'0000, 0x8000'0000};        // Java's numbers are signed
  std::unordered_map<uint32_t, Meaning> meanings_;  // by prefix
  Journal* journal_ = nullptr;
  std::vector<JournalEntry> records_;
};

}  // namespace shoal::client
