// Whole trees: removed by the metaserver, copied from chunkserver to chunkserver.
#pragma once

#include <string>
#include <vector>

#include "client/api/copied.h"
#include "client/api/shared.h"

namespace shoal::api_internal {

// Of one part of a listing.
inline constexpr uint32_t kListEntries = 1000;
inline constexpr uint32_t kListBytes = 256 << 10;

// Whether what was listed has been removed meanwhile. After any other error a listing without it would be wrong.
inline bool IsGone(const Error& error) { return error.code == ErrorCode::kNotFound || error.code == ErrorCode::kStale; }

// Those that a copy of `original` gets. `shared` outlives the task. Errors: the engine's.
Task<Result<client::Xattrs>> XattrsToCopy(Shared* shared, client::Attr original);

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

// Both end with an error that ends all, such as kTimeout or kCancelled; what else went wrong is in `work`. `shared`
// outlives them.

// Removes a name that is `what` with all that is below it.
Task<Status> RemoveTree(Shared* shared, InodeId parent, std::string name, client::Attr what,
                        std::shared_ptr<TreeWork> work);
// Makes a copy of `from` with that name. If it is a directory, there must be no such name.
Task<Status> CopyTree(Shared* shared, client::Attr from, InodeId to_parent, std::string to_name,
                      std::shared_ptr<TreeWork> work);

}  // namespace shoal::api_internal
