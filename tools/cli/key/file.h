// What the commands of `shoal key` share.
#pragma once

#include <string>

#include "common/rpc/rpc.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

// The servers of an installation run as a user of their own, which must be able to read the key; root can in any case.
// So that user becomes the owner of a key that root puts into /etc/shoal. " (owned by shoal, ...)", or nothing.
std::string GiveToServers(const std::string& path);

// Of an error in saving a key file to `path`: what to do next.
Failure NotSaved(const Error& error, const std::string& verb, const std::string& path);

// From standard input. kNotFound: that is empty.
Result<ClusterKey> ReadKey();
// Whether a key may be put at `path`: nothing is there, or the same key.
Status CheckOldKey(const std::string& path, const ClusterKey& key);
// Where others find the metaserver: 127.0.0.1 and 0.0.0.0 mean another machine to each of them.
Result<Address> ParseMeta(const std::string& option, const std::string& text);

}  // namespace shoal::cli
