// AttributeApplier: gives the live inodes of a plan the attributes of their originals.
#pragma once

#include "client/changes/tree_plan.h"

namespace shoal::api_internal {

// Owner: ApplyPlan; on the loop. Arguments outlive the tasks. Errors: the engines'.
class AttributeApplier {
 public:
  AttributeApplier(Shared& shared, Originals& originals, const ApplyOptions& options)
      : shared_(shared), originals_(originals), options_(options) {}

  // Flags would forbid further work, so SetFlags sets them at the end. `made`: the plan has made this directory.
  Task<Status> Set(const client::Attr& original, InodeId live, bool with_times, bool made = false);
  Task<Status> SetFlags();
  Task<Status> SetMode(InodeId live, uint32_t mode);

 private:
  Shared& shared_;
  Originals& originals_;
  const ApplyOptions& options_;
  std::vector<std::pair<InodeId, std::string>> flags_;
};

}  // namespace shoal::api_internal
