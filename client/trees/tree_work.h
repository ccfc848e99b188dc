// What all work on whole trees shares.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "client/api/shared.h"
#include "client/trees/copied.h"
#include "client/trees/temporary_name.h"
#include "client/trees/tree_path.h"

namespace shoal::api_internal {

// Of one part of a listing.
inline constexpr uint32_t kListEntries = 1000;
inline constexpr uint32_t kListBytes = 256 << 10;

// Whether what was listed has been removed meanwhile. After any other error a listing without it would be wrong.
inline bool IsGone(const Error& error) { return error.code == ErrorCode::kNotFound || error.code == ErrorCode::kStale; }

// The attributes of an entry that was listed without them, or of what has taken its name since.
Task<Result<client::Attr>> AttrOfListed(Shared& shared, InodeId directory, const client::DirEntry& entry);

// Whether the rest of a tree would fail in the same way.
inline bool EndsTreeWork(const Error& error) {
  return error.code == ErrorCode::kTimeout || error.code == ErrorCode::kCancelled ||
         error.code == ErrorCode::kNoSpace || error.code == ErrorCode::kRestored;
}
// The error, with the path in front of its message.
std::unexpected<Error> FailAt(std::string_view path, Error error);
inline Status CheckWanted(const Work& work) {
  return work.given_up ? Fail(ErrorCode::kCancelled, "the call was given up") : Status();
}

// On the loop. An inode in a snapshot has a number of its own; LiveInode gives the one that it has or had outside.
inline bool IsLive(const Shared& shared, InodeId inode) { return shared.engine->OriginOf(inode).snapshot == 0; }
inline InodeId LiveInode(const Shared& shared, InodeId inode) { return shared.engine->OriginOf(inode).inode; }

// A part of a listing. A plain value.
struct ListPage {
  std::vector<client::DirEntry> entries;  // each with its attributes; without those that were removed meanwhile
  uint64_t cookie = 0;                    // of the next part
  bool end = false;
};
Task<Result<ListPage>> ReadListPage(Shared& shared, InodeId directory, uint64_t cookie);

// The nearest first. `exact`: clients write out first, so that the usage is up to date.
Task<Result<pb::GetAreasResponse>> AreasOver(Shared& shared, InodeId inode, bool exact = false,
                                             bool with_paths = false);

uint64_t RandomToken();
// For a file until it is whole.
inline std::string UnfinishedName(client::Purpose purpose = client::Purpose::kCopy) {
  return client::TemporaryName(client::TemporaryPrefix(purpose), RandomToken());
}

inline constexpr size_t kFilesAtOnce = 32;
// Begins step(0) to step(count - 1) in this order, `width` at a time, until one fails or the work is given up.
// Ends when none is under way, with the first error.
Task<Status> InParallel(Shared& shared, const Work& work, size_t count, std::function<Task<Status>(size_t)> step,
                        size_t width = kFilesAtOnce);

// What a tree's removal or copy has done. `failures` belongs to the task until that ends.
struct TreeWork : Work {
  static constexpr size_t kMaxFailures = 1000;
  // What was left out. A plain value.
  struct Failure {
    std::string path;  // below the tree's top; empty: that itself
    Error error;
  };
  std::vector<Failure> failures;
  uint64_t failed = 0;  // with those that are not in the list

  void AddFailure(std::string path, Error error) {
    if (++failed <= kMaxFailures) failures.push_back({std::move(path), std::move(error)});
  }
};

// `done`, or else the first failure. `top`: the path of the tree.
FsStatus TreeOutcome(const Status& done, const TreeWork& work, std::string_view top);

// Removes a name that is `what` with all that is below it. Gives an error that ends all, such as kTimeout or
// kCancelled; what else went wrong is in `work`. `shared` outlives it.
Task<Status> RemoveTree(Shared* shared, InodeId parent, std::string name, client::Attr what,
                        std::shared_ptr<TreeWork> work);

// Gives `to`, which is not longer, all chunks of `from`. `restores`: see CloneRangeRequest.
Task<Status> CloneBytes(Shared& shared, client::Opened& from, client::Handle& to, Work& work, bool restores = false);
// Makes a link, device, FIFO or socket like `from`, without its attributes.
Task<Result<client::Attr>> MakeSpecialLike(client::Engine& engine, const client::Cred& cred, client::Attr from,
                                           InodeId parent, std::string name);

}  // namespace shoal::api_internal
