// HardLinks: ensures that names which are hard links of one file in a mirror's source are so in its target too.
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
    // One of the file's names is new since the last mirror round, or belonged to another file then.
    bool moved = false;
  };
  std::unordered_map<InodeId, std::vector<Plan::File>> names_;  // by the source's inode
  std::unordered_map<InodeId, Count> at_source_, at_target_;
};

}  // namespace shoal::api_internal::mirror
