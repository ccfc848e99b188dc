// PastNames: the paths that the records of a change feed had when they were made.
#pragma once

#include <atomic>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "metaserver/ops/namespace.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// In which bucket an inode's name was last seen. An inode does not know its name, and without a hint its whole
// directory has to be searched. A hint may be wrong. Owner: FeedReader; any thread.
class NameHints {
 public:
  explicit NameHints(const FileSystem& file_system) : seed_(file_system.hash_seed), bits_(file_system.hash_bits) {}
  void Note(InodeId inode, std::string_view name);
  uint64_t BucketOf(InodeId inode) const { return buckets_[inode.value % kSize].load(std::memory_order_relaxed); }

 private:
  static constexpr size_t kSize = 1 << 21;
  const uint64_t seed_;
  const uint32_t bits_;
  std::vector<std::atomic<uint64_t>> buckets_ = std::vector<std::atomic<uint64_t>>(kSize);
};

// A record with its number. A plain value.
struct NumberedRecord {
  uint64_t number = 0;
  pb::FeedRecord record;
};

// At the time of a record, an inode had the name that its next FeedMove took away, or else the one that it has now.
// For one page of one feed. Lives in the coroutine that awaits it; namespace thread.
class PastNames {
 public:
  // A plain value.
  struct Path {
    std::optional<std::string> text;  // below the feed's directory; nothing: not known
    bool visible = true;              // the caller could list all directories on the way, and still can
  };

  // `preferred`: the name to give if a file has several in one directory; it may be empty.
  PastNames(const Namespace& ns, NameHints& hints, const pb::Caller& caller, uint64_t feed, InodeId top,
            std::string_view preferred)
      : ns_(ns), hints_(hints), caller_(caller), feed_(feed), top_(top), preferred_(preferred) {}

  // `records`: ascending. The results are right if none of these has expired by the end.
  Task<Status> Load(std::span<const NumberedRecord> records);
  // For a place of one of those records.
  Path PathOf(const NumberedRecord& numbered, const pb::FeedPlace& place) const;

 private:
  struct Node {
    std::vector<std::pair<uint64_t, pb::FeedMove>> moves;  // by number, from the first record on
    std::vector<pb::FeedPlace> live;                       // as far as they were looked up
    size_t later = 0;                                      // moves behind the last record that were read
    bool cut = false;                                      // there are more
    bool listable = true;
  };
  // An inode's name in a directory at the time of a record; or, without these two, a directory's at any time.
  struct Question {
    InodeId inode;
    InodeId directory{};
    std::optional<uint64_t> number{};
  };

  // Without a `directory`: the inode is a directory, and so has one name. With a `name`: only that one.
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
  uint64_t first_ = 0, last_ = 0;  // of the records
  std::map<InodeId, Node> nodes_;
};

}  // namespace shoal::meta
