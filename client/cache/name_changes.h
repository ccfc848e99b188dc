// NameChanges: names that this client is changing at the moment.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "client/state/core.h"
#include "common/base/under_way.h"

namespace shoal::client {

// Tracks the names that the metaserver is being asked to change, so that their cached entries are not used meanwhile.
// Owned by EngineImpl and used on its loop.
class NameChanges {
 public:
  explicit NameChanges(Core& core) : core_(core) {}

  // Returns the cached inode of a name, which is zero if the name does not exist. Returns null if the metaserver must
  // be asked.
  const InodeId* Find(InodeId directory, const std::string& name) const;

  // Marks a name as being changed. Keep it alive from before the request is sent until the answer has been processed.
  class Request {
   public:
    Request(NameChanges& changes, InodeId directory, std::string_view name)
        : since_(changes.core_.leases.Now()), names_(changes.names_), entry_(names_.emplace(directory, name)) {}
    ~Request() { names_.erase(entry_); }
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;
    uint64_t since() const { return since_; }  // the logical time (LeaseBook::Now) before the request was sent

   private:
    const uint64_t since_;
    std::multiset<std::pair<InodeId, std::string>>& names_;
    std::multiset<std::pair<InodeId, std::string>>::iterator entry_;
  };
  // Updates the cached name and directory from the metaserver's answer to a name change. The answer includes the
  // directory's attributes, which saves a request. After an error, the cached name and directory count as unknown.
  template <typename Response>
  void Answered(const Result<Response>& response, InodeId directory, std::string_view name, const Request& request) {
    const bool sure = response && core_.AttrOf(response->directory(), request.since()).leased;
    core_.leases.ChangedName(directory, name, response ? InodeId(response->attr().inode()) : InodeId(), sure);
  }
  void AnsweredRemoval(const Result<pb::UnlinkResponse>& response, InodeId directory, std::string_view name,
                       const Request& request);

  // Records that a file removal is in progress, until the returned object is destroyed. Meanwhile no open may succeed
  // without asking the metaserver, since the file may be gone.
  UnderWay::Mark BeginRemoval() { return UnderWay::Mark(removals_); }
  bool HasRemovals() const { return removals_.any(); }

 private:
  Core& core_;
  std::multiset<std::pair<InodeId, std::string>> names_;
  UnderWay removals_;
};

// Checks that `name` is a valid path component.
Status CheckName(std::string_view name);

}  // namespace shoal::client
