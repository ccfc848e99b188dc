// PastNames: the paths that the records of a change feed had when they were made.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// A change feed record with its sequence number.
struct NumberedRecord {
  uint64_t number = 0;
  pb::FeedRecord record;
};

// Reconstructs the paths for one page of a change feed, as they were when each change happened. An inode's name at that
// time is the one that its next logged rename or removal (FeedMove) took away, or else its current name. Lives in the
// coroutine that awaits it; namespace thread.
class PastNames {
 public:
  // A path at the time of a change.
  struct Path {
    std::optional<std::string> text;  // relative to the feed's directory; nullopt if unknown
    bool visible = true;  // the caller was allowed to list every directory of the path at that time, and still is
  };

  // `preferred` is the name to report for a file with several hard links in one directory. It may be empty.
  PastNames(const Namespace& ns, NameHints& hints, const pb::Caller& caller, uint64_t feed, InodeId top,
            std::string_view preferred)
      : ns_(ns), hints_(hints), caller_(caller), feed_(feed), top_(top), preferred_(preferred) {}

  // Reads what PathOf needs for `records`, which must be ascending. The paths are correct only if none of the records
  // has expired when this finishes.
  Task<Status> Load(std::span<const NumberedRecord> records);
  // Returns the path that `place` (a directory and a name) had when the feed record `numbered` was made. `place` must
  // be a field of that record, which must have been passed to Load.
  Path PathOf(const NumberedRecord& numbered, const pb::FeedPlace& place) const;

 private:
  struct Node {
    // The inode's renames, links and unlinks since the page's first record, each with its feed record's number.
    std::vector<std::pair<uint64_t, pb::FeedMove>> moves;
    std::vector<pb::FeedPlace> live;  // its current names, as far as they were looked up
    size_t later = 0;                 // how many of its name changes after the page's last record were read
    bool cut = false;                 // it has too many name changes after the page, so the rest were ignored
    bool exists = false;              // it is a directory that has a name now
    bool listable = true;             // now, or else when it was removed
  };
  // A name to look up: the name that `inode` had in `directory` at the time of feed record `number`. If `number` is
  // unset, `inode` is a directory, and its name is wanted at the time of each record of the page.
  struct Question {
    InodeId inode;
    InodeId directory{};
    std::optional<uint64_t> number{};
  };

  // Returns the name that `inode` had in `directory` at the time of record `number`, or null. `directory` is 0 if the
  // inode is itself a directory, and so has one name. A non-empty `name` accepts only that name.
  const pb::FeedPlace* PlaceAt(InodeId inode, InodeId directory, uint64_t number, std::string_view name = {}) const;
  bool IsAnswered(const Question& question) const;
  Task<Status> Answer(std::vector<Question> questions);
  Status LookUp(View& view, std::span<Question> questions);
  Task<Status> ReadMoves(std::set<InodeId> inodes);
  void AddMove(Node& node, uint64_t number, pb::FeedMove move) const;
  Task<Status> Search(InodeId directory, std::set<InodeId> inodes);
  void AddLive(InodeId inode, InodeId directory, const std::string& name);

  const Namespace& ns_;
  NameHints& hints_;
  const pb::Caller& caller_;
  const uint64_t feed_;
  const InodeId top_;
  const std::string preferred_;
  uint64_t first_ = 0, last_ = 0;  // the numbers of the page's first and last record
  std::map<InodeId, Node> nodes_;
};

}  // namespace shoal::meta
