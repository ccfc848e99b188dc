// OpenRecalls: lists the recalls of leases that clients have not answered yet, for reports.
#pragma once

#include <functional>
#include <list>
#include <utility>

#include "common/base/clock.h"
#include "common/base/ids.h"

namespace shoal::meta {

// Owner: Sessions; namespace thread.
class OpenRecalls {
 public:
  struct Recall {
    SessionId holder;
    InodeId inode;  // one of those that it concerns
    SteadyTime since;
    std::function<bool()> is_excused;  // returns whether the holder is itself waiting for another client
  };
  // Lists a recall for as long as this object exists.
  class Entry {
   public:
    Entry(OpenRecalls& list, Recall recall) : all_(list.all_), place_(all_.insert(all_.end(), std::move(recall))) {}
    ~Entry() { all_.erase(place_); }
    Entry(const Entry&) = delete;
    Entry& operator=(const Entry&) = delete;

   private:
    std::list<Recall>& all_;
    std::list<Recall>::iterator place_;
  };

  // The oldest comes first.
  const std::list<Recall>& all() const { return all_; }

 private:
  std::list<Recall> all_;
};

}  // namespace shoal::meta
