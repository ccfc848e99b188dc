// The snapshots that a mirror takes. They are named "mirror-20260131T120000.000Z-SOURCE-TARGET", where SOURCE and
// TARGET are hashes that identify the two directories.
//
// A target snapshot with such a name is a verified copy of the source snapshot with the same name. A snapshot that only
// the source has belongs to a round that did not finish.
#pragma once

#include "client/mirror/mirror_side.h"

namespace shoal::api_internal::mirror {

// The suffix of the target snapshot's name while the snapshot is being verified.
inline constexpr std::string_view kUnverified = "-unverified";
// The suffix of a target snapshot that passed verification, except for files that the source could not read.
inline constexpr std::string_view kIncomplete = "-incomplete";

// A snapshot taken by a mirror, with the fields parsed from its name.
struct Snapshot {
  uint64_t number = 0;
  std::string name;
  std::string from, to;  // the tags (hashes) that identify the source and target directories
  int64_t time_ns = 0;   // the time in the name: just before the source's snapshot was taken
  int64_t created_ns = 0;
  bool unverified = false;  // the name ends in "-unverified" or "-incomplete"
  bool incomplete = false;
};

// Returns the numbers of the snapshots to delete among one target's `copies`, which must be oldest first. A copy stays
// for `keep` after a later one that is at least as complete was made. If too many remain, those whose removal leaves
// the shortest gaps in time are deleted too.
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
  // Returns whether Load found this directory to be below the target directory of a mirror.
  bool IsInsideCopy() const { return inside_copy_; }
  const Snapshot* NewestCopy() const;  // the newest verified copy here, of any source; null if none
  // Returns this directory's snapshots from mirroring to or from `other`'s directory, oldest first.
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
