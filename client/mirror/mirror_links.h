// HardLinks: makes the names of one file at a mirror's source the names of one file at its target.
#pragma once

#include "client/mirror/mirror_plan.h"

namespace shoal::api_internal::mirror {

// Owner: who makes a plan. No errors.
class HardLinks {
 public:
  // A name whose file has others at either side. `file.copy`: what the target has there, if that is equal.
  void Add(Plan::File file, const Versions& versions);
  // Whether names that matter may be in directories that were skipped as unchanged.
  bool MayLackNames(const Comparison& comparison) const;
  void MoveTo(Plan& plan);

 private:
  struct Count {
    uint32_t seen = 0, all = 0;
    bool moved = false;  // one of its names was another file's at the last round, or nobody's
  };
  std::unordered_map<InodeId, std::vector<Plan::File>> names_;  // by the source's inode
  std::unordered_map<InodeId, Count> at_source_, at_target_;
};

}  // namespace shoal::api_internal::mirror
