// The part of `shoal quota` that concerns users and groups.
#pragma once

#include <optional>

#include "tools/cli/areas/area_command.h"

namespace shoal::cli {

// The options --user, --group, --each-user and --each-group, which select whose quota limits a command changes.
class OwnerOptions {
 public:
  // Declares the options. `verb` begins their help texts, and says what the command does to the limits, such as "Set".
  void Declare(AreaCommand& run, const std::string& verb);
  // Returns a request to change the limits of the user or group that the options select, or the default limits for all
  // users or groups. Returns nullopt if the command is about the whole directory's quota. Call it after Parse.
  std::expected<std::optional<pb::SetOwnerQuotaRequest>, Failure> Request() const;

 private:
  std::optional<uint32_t> user_, group_;
  bool each_user_ = false, each_group_ = false;
};

// ChangeOwnerLimits and ShowOwners print the command's final output, and return its exit status.

// Sends the request to change a user's or group's limits, and prints the limits that apply afterwards.
int ChangeOwnerLimits(AreaCommand& run, const Location& dir, const pb::SetOwnerQuotaRequest& request);
// Prints the usage per user, per group or both, for each quota in `areas` that tracks usage by owner.
int ShowOwners(AreaCommand& run, const Location& dir, const AreaList& areas, bool users, bool groups);

// Returns a line for each limit of the caller's user and groups in `areas`, with its use, and appends the same to the
// JSON array `list`. Leaves out a quota whose owners the caller can't list now.
std::string OwnUsage(AreaCommand& run, const Location& dir, const AreaList& areas, nlohmann::ordered_json* list);

// Returns text that gives a quota's default per-user and per-group limits, and the command that lists usage by owner.
// Returns an empty string if the quota does not track usage by owner.
std::string OwnersNote(const AreaCommand& run, const Location& dir, const pb::AreaInfo& area);

}  // namespace shoal::cli
