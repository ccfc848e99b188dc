// AttributeApplier: gives the live inodes of a plan the attributes of their originals.
#pragma once

#include "client/changes/tree_plan.h"

namespace shoal::api_internal {

// Copies attributes from original inodes to live ones, for ApplyPlan. Use on the event loop. Arguments must outlive the
// returned tasks, which return the engines' errors.
class AttributeApplier {
 public:
  AttributeApplier(Shared& shared, Originals& originals, const ApplyOptions& options)
      : shared_(shared), originals_(originals), options_(options) {}

  // Gives `live` the attributes of `original`. Its chattr flags could forbid further changes, so they are only
  // recorded, for SetFlags to set at the end. `made` means that the plan has created this directory.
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
