// NameChanges: names that this client is changing at the moment.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "client/state/core.h"
#include "common/base/under_way.h"

namespace shoal::client {

// What the LeaseBook knows of a name does not count while the metaserver is being asked to change it. Owner:
// EngineImpl; lives on its loop. No errors.
class NameChanges {
 public:
  explicit NameChanges(Core& core) : core_(core) {}

  // What a name is: none, if there is no such name. Null: ask the metaserver.
  const InodeId* Find(InodeId directory, const std::string& name) const;

  // One request that changes a name, from before it is sent until its answer was taken in.
  class Request {
   public:
    Request(NameChanges& changes, InodeId directory, std::string_view name)
        : since_(changes.core_.leases.Now()), names_(changes.names_), entry_(names_.emplace(directory, name)) {}
    ~Request() { names_.erase(entry_); }
    Request(const Request&) = delete;
    Request& operator=(const Request&) = delete;
    uint64_t since() const { return since_; }  // LeaseBook::Now, when it was asked

   private:
    const uint64_t since_;
    std::multiset<std::pair<InodeId, std::string>>& names_;
    std::multiset<std::pair<InodeId, std::string>>::iterator entry_;
  };
  // Its answer, which tells of the directory too: then nobody need ask for that. Without an answer nobody knows how
  // either is.
  template <typename Response>
  void Answered(const Result<Response>& response, InodeId directory, std::string_view name, const Request& request) {
    const bool sure = response && core_.AttrOf(response->directory(), request.since()).leased;
    core_.leases.ChangedName(directory, name, response ? InodeId(response->attr().inode()) : InodeId(), sure);
  }
  void AnsweredRemoval(const Result<pb::UnlinkResponse>& response, InodeId directory, std::string_view name,
                       const Request& request);

  // While the mark lives, a name is being removed, and no open may be answered early: the file may be gone.
  UnderWay::Mark BeginRemoval() { return UnderWay::Mark(removals_); }
  bool HasRemovals() const { return removals_.any(); }

 private:
  Core& core_;
  std::multiset<std::pair<InodeId, std::string>> names_;
  UnderWay removals_;
};

// Checks one name of a path.
Status CheckName(std::string_view name);

}  // namespace shoal::client
