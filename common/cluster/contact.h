// Helpers for first connecting to a metaserver: checks of the address and the peer, and advice for the user when it
// fails.
#pragma once

#include <string>
#include <string_view>

#include "common/rpc/rpc.h"

namespace shoal {

// Fails with kBadMessage if the peer is a chunkserver.
Status ExpectMetaserver(const Connection& connection);

// Returns the kWrongCluster error for two metaservers that share a key but serve different file systems.
Error TwoClusters(const std::string& one, const Address& at, const std::string& other, const Address& other_at);

// Returns whether an error of Channel::Get means that the host name does not exist. Retrying does not help then, unless
// the name has resolved before.
bool IsUnknownHost(const Error& error);

// Returns whether a firewall may have caused this connection failure. Firewalls drop packets, or answer that the host
// can't be reached.
bool MayBeFirewall(ErrorReason reason);

// Returns whether `host` is a wildcard address ("0.0.0.0", "::"). To a listener that means all its addresses, but
// connecting to it reaches the local machine.
bool IsEveryAddress(std::string_view host);

// Returns the commands, for nft, ufw and firewalld, that open TCP `port` in a machine's firewall, as advice for the
// user.
std::string OpeningOf(std::string_view port);

// Returns advice for the user after connecting to the metaserver at `address` has failed, usually a command and where
// to run it. `installed`: the key that was used is the machine's installed one, not one that the caller supplied.
std::string NextAfter(const Error& error, const Address& address, bool installed);

}  // namespace shoal
