// Queries and changes the set of a cluster's metaservers (its "members": the primary and the standbys). Status queries
// also work while there is no primary.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "metaserver/standby/force.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

using meta::standby::MemberView;
class MetaConnection;

// Asks `metaserver` for the addresses of the primary and its standbys, and appends those that `addresses` lacks. Adds
// nothing if the call fails.
void AddMembers(MetaConnection& metaserver, std::vector<Address>* addresses);
std::expected<MemberView, Failure> AskOne(const ClientSettings& settings, const std::string& verb,
                                          const Address& address);

// Returns the status of each metaserver that answers, with the primary first if there is one. Asks the metaservers in
// `settings` and all that they name. Each gets two seconds to connect and two to answer. If one answers at several
// addresses, prefers the address in the member list. Fails if none answers, or if one belongs to another cluster.
std::expected<std::vector<MemberView>, Failure> AskMembers(const ClientSettings& settings, const std::string& verb);

// Returns whether the metaserver answered at an address other than the one recorded for it in the member list.
bool HasMoved(const MemberView& view);

// Polls the primary metaserver until `wanted` accepts its status, and returns that status. Fails with kTimeout once
// `settings.patience` has elapsed. Also fails if it can't connect to a primary, or is denied access.
std::expected<pb::StandbyStatusResponse, Failure> AwaitMembers(
    const ClientSettings& settings, const std::string& verb,
    const std::function<bool(const pb::StandbyStatusResponse&)>& wanted);

// Asks the primary metaserver to make a change to its set of standbys.
std::expected<void, Failure> ChangeMembers(const ClientSettings& settings, const std::string& verb,
                                           pb::ChangeStandbysRequest::Change change, const std::string& name = {});

// Returns the first host in the address of a metaserver or chunkserver, or an empty string if the address is malformed.
// Servers with the same host are taken to be on one machine.
std::string HostIn(const std::string& address);

}  // namespace shoal::cli
