// The first contact between machines: which addresses serve for it, who answers, and what to type when nobody does.
#pragma once

#include <string>
#include <string_view>

#include "common/rpc/rpc.h"

namespace shoal {

// kBadMessage if a chunkserver is at the other end.
Status ExpectMetaserver(const Connection& connection);

// kWrongCluster: the metaservers at these addresses have one key, and different file systems.
Error TwoClusters(const std::string& one, const Address& at, const std::string& other, const Address& other_at);

// Of an error of Channel::Get: the name service says that there is no machine of that name. Waiting does not help,
// unless the name was known before.
bool IsUnknownHost(const Error& error);

// Firewalls drop packets, or answer that the host can't be reached.
bool MayBeFirewall(ErrorReason reason);

// "0.0.0.0", "::": all addresses of whoever listens there, and its own machine to whoever connects.
bool IsEveryAddress(std::string_view host);

// What opens a port of the machine on which it is typed.
std::string OpeningOf(std::string_view port);

// What to do about an error of connecting to the metaserver at `address`: in most cases, what to type where.
// `installed`: the key that was used is that of the installation, and not one of the caller's own.
std::string NextAfter(const Error& error, const Address& address, bool installed);

}  // namespace shoal
