// The part of `shoal quota` that concerns users and groups.
#pragma once

#include <optional>

#include "tools/cli/areas/area_command.h"

namespace shoal::cli {

// The options that say whose limits a command changes. Owner: the command.
class OwnerOptions {
 public:
  // `verb`: what the command does to the limits, such as "Set".
  void Declare(AreaCommand& run, const std::string& verb);
  // After Parse: a request for the owner that was named, or nothing if the whole directory is meant.
  std::expected<std::optional<pb::SetOwnerQuotaRequest>, Failure> Request() const;

 private:
  std::optional<uint32_t> user_, group_;
  bool each_user_ = false, each_group_ = false;
};

// Each of these ends the command, and returns its exit status.

// Sends the request, and shows what is in force afterwards.
int ChangeOwnerLimits(AreaCommand& run, const Location& dir, const pb::SetOwnerQuotaRequest& request);
// Shows the users, the groups or both, of each quota over `dir` that is counted by owner.
int ShowOwners(AreaCommand& run, const Location& dir, const AreaList& areas, bool users, bool groups);

// For people: the defaults of a quota, and how to list its owners. Empty if it is not counted by owner.
std::string OwnersNote(const AreaCommand& run, const Location& dir, const pb::AreaInfo& area);

}  // namespace shoal::cli
