// HardLinks: makes the names of one file at a mirror's source the names of one file at its target.
#pragma once

#include "client/mirror/mirror_plan.h"

namespace shoal::api_internal::mirror {

// Collects the names of hard-linked files during planning, and groups them by source inode.
// Owner: the planner. No errors.
class HardLinks {
 public:
  // Records a name whose file has several links in the source or target. `file.copy` is the target's file of that name,
  // if it equals the source's.
  void Add(Plan::File file, const Versions& versions);
  // Returns whether a needed hard link may lie in a directory that planning skipped as unchanged.
  bool MayLackNames(const Comparison& comparison) const;
  void MoveTo(Plan& plan);

 private:
  struct Count {
    uint32_t seen = 0, all = 0;
    bool moved = false;  // at the last round, one of its names belonged to another file or did not exist
  };
  std::unordered_map<InodeId, std::vector<Plan::File>> names_;  // by the source's inode
  std::unordered_map<InodeId, Count> at_source_, at_target_;
};

}  // namespace shoal::api_internal::mirror
