// Helpers shared by the operations on whole trees.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "client/api/shared.h"
#include "client/trees/copied.h"
#include "client/trees/temporary_name.h"
#include "client/trees/tree_path.h"

namespace shoal::api_internal {

// Limits on one page of a directory listing.
inline constexpr uint32_t kListEntries = 1000;
inline constexpr uint32_t kListBytes = 256 << 10;

// Returns whether the error means that a listed entry has been removed meanwhile. Only then may a listing leave the
// entry out.
inline bool IsGone(const Error& error) { return error.code == ErrorCode::kNotFound || error.code == ErrorCode::kStale; }

// Fetches the attributes of an entry that was listed without them. If its inode is gone, returns those of the file that
// has its name now.
Task<Result<client::Attr>> AttrOfListed(Shared& shared, InodeId directory, const client::DirEntry& entry);

// Returns whether the rest of a tree would fail with the same error, so that the whole operation should end.
inline bool EndsTreeWork(const Error& error) {
  return error.code == ErrorCode::kTimeout || error.code == ErrorCode::kCancelled ||
         error.code == ErrorCode::kNoSpace || error.code == ErrorCode::kRestored;
}
// Returns `error` with `path` put in front of its message.
std::unexpected<Error> FailAt(std::string_view path, Error error);
inline Status CheckWanted(const Work& work) {
  return work.given_up ? Fail(ErrorCode::kCancelled, "the call was given up") : Status();
}

// An inode seen in a snapshot has a number of its own. IsLive returns whether `inode` is outside any snapshot;
// LiveInode returns the number that it has or had outside. Call both on the client's event loop.
inline bool IsLive(const Shared& shared, InodeId inode) { return shared.engine->OriginOf(inode).snapshot == 0; }
inline InodeId LiveInode(const Shared& shared, InodeId inode) { return shared.engine->OriginOf(inode).inode; }

// One page of a directory listing.
struct ListPage {
  std::vector<client::DirEntry> entries;  // with attributes; entries removed during the listing are left out
  uint64_t cookie = 0;                    // where the next page starts
  bool end = false;
};
Task<Result<ListPage>> ReadListPage(Shared& shared, InodeId directory, uint64_t cookie);

// Returns the areas (directories with a trash, quota, snapshots or change feed) that contain `inode`, nearest first.
// With `exact`, clients flush their writes first, so that the usage is up to date.
Task<Result<pb::GetAreasResponse>> AreasOver(Shared& shared, InodeId inode, bool exact = false,
                                             bool with_paths = false);

uint64_t RandomToken();
// Returns a random temporary name for a file that is still being written.
inline std::string UnfinishedName(client::Purpose purpose = client::Purpose::kCopy) {
  return client::TemporaryName(client::TemporaryPrefix(purpose), RandomToken());
}

inline constexpr size_t kFilesAtOnce = 32;
// Starts step(0) to step(count - 1) in this order, `width` at a time, until one fails or `work` is cancelled. Waits for
// all started steps, and returns the first error.
Task<Status> InParallel(Shared& shared, const Work& work, size_t count, std::function<Task<Status>(size_t)> step,
                        size_t width = kFilesAtOnce);

// The progress and failures of a tree's removal or copy. Only the working task may access `failures` until it ends.
struct TreeWork : Work {
  static constexpr size_t kMaxFailures = 1000;
  // An entry that could not be removed or copied, and why.
  struct Failure {
    std::string path;  // relative to the tree's top; empty for the top itself
    Error error;
  };
  std::vector<Failure> failures;
  uint64_t failed = 0;  // number of failures, including those beyond kMaxFailures, which are not listed

  void AddFailure(std::string path, Error error) {
    if (++failed <= kMaxFailures) failures.push_back({std::move(path), std::move(error)});
  }
};

// Returns the error in `done` if there is one, else the first failure in `work`, else success. `top` is the tree's
// path, for the message.
FsStatus TreeOutcome(const Status& done, const TreeWork& work, std::string_view top);

// Removes `name`, whose attributes are `what`, with all that is below it. Returns an error only if it ended the whole
// removal, such as kTimeout or kCancelled; failures of single entries are in `work`. `shared` must outlive the task.
Task<Status> RemoveTree(Shared* shared, InodeId parent, std::string name, client::Attr what,
                        std::shared_ptr<TreeWork> work);

// Makes `to` share all chunks of `from`. Requires that `to` is not longer than `from`. With `restores`, for a restore
// from a snapshot, `to` also gets the replica count and storage policy of `from`, unless `from` only inherited them.
Task<Status> CloneBytes(Shared& shared, client::Opened& from, client::Handle& to, Work& work, bool restores = false);
// Makes a symbolic link, device, FIFO or socket like `from`, without its attributes.
Task<Result<client::Attr>> MakeSpecialLike(client::Engine& engine, const client::Cred& cred, client::Attr from,
                                           InodeId parent, std::string name);

}  // namespace shoal::api_internal
