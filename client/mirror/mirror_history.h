// The snapshots of a mirror: "mirror-20260131T120000.000Z-SOURCE-TARGET", with a tag for each of the two directories.
//
// At the target such a snapshot is a verified copy of the source's of that name. One that only the source has belongs
// to a round that did not finish.
#pragma once

#include "client/mirror/mirror_side.h"

namespace shoal::api_internal::mirror {

// Ends the name of the target's snapshot while that is verified.
inline constexpr std::string_view kUnverified = "-unverified";
// Ends it if the copy is verified but for files that the source could not read.
inline constexpr std::string_view kIncomplete = "-incomplete";

// A plain value.
struct Snapshot {
  uint64_t number = 0;
  std::string name;
  std::string from, to;  // tags
  int64_t time_ns = 0;   // by the name: just before the source's was taken
  int64_t created_ns = 0;
  bool unverified = false;  // also an incomplete one
  bool incomplete = false;
};

// Those of one target's copies, the oldest first, that are to go. A copy stays for `keep` from when a later one was
// made that is as complete. Of too many, those go that leave the shortest gaps.
std::vector<uint64_t> ExpiredCopies(const std::vector<Snapshot>& copies, int64_t now_ns, Duration keep);

std::string Stamp(int64_t time_ns);

// The mirrors' snapshots of one directory; users' snapshots are not among them. Owner: a round's task. Errors: the
// engine's. Changes are durable when they return.
class History {
 public:
  explicit History(Side& side) : side_(side) {}
  Task<Status> Load(InodeId directory);

  InodeId directory() const { return directory_; }
  const std::string& tag() const { return tag_; }
  // The rest tells what Load has found.
  bool IsInsideCopy() const { return inside_copy_; }
  const Snapshot* NewestCopy() const;  // of any source; null: none
  // Of both directions, the oldest first.
  std::vector<Snapshot> With(const History& other) const;

  Task<Result<Snapshot>> Create(std::string name);
  Task<Status> Rename(uint64_t number, std::string name);
  Task<Status> Delete(uint64_t number);

 private:
  std::string TagOf(uint64_t directory) const;

  Side& side_;
  InodeId directory_;
  std::string tag_;
  std::vector<Snapshot> own_;
  bool inside_copy_ = false;
};

}  // namespace shoal::api_internal::mirror
