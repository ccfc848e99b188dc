// What the metaservers of a cluster say of themselves, also while none of them serves.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "metaserver/standby/force.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

using meta::standby::MemberView;
class MetaConnection;

// Adds the addresses of the standbys and their primary, as far as they can be had and are missing.
void AddMembers(MetaConnection& metaserver, std::vector<Address>* addresses);
std::expected<MemberView, Failure> AskOne(const ClientSettings& settings, const std::string& verb,
                                          const Address& address);

// Asks those of the settings, and all that they name; each at most two seconds. Gives those that have answered; the
// first is the one that serves, if any does. Each has its recorded address, if it answers there. A failure: none has.
std::expected<std::vector<MemberView>, Failure> AskMembers(const ClientSettings& settings, const std::string& verb);

// It has answered at another address than the one that the members have recorded.
bool HasMoved(const MemberView& view);

// Asks whoever serves until its answer is as wanted. kTimeout when `settings.patience` is over.
std::expected<pb::StandbyStatusResponse, Failure> AwaitMembers(
    const ClientSettings& settings, const std::string& verb,
    const std::function<bool(const pb::StandbyStatusResponse&)>& wanted);

// Has the one that serves make a change.
std::expected<void, Failure> ChangeMembers(const ClientSettings& settings, const std::string& verb,
                                           pb::ChangeStandbysRequest::Change change, const std::string& name = {});

// The first host in a member's or chunkserver's address, by which both are matched to one machine. Empty: malformed.
std::string HostIn(const std::string& address);

}  // namespace shoal::cli
