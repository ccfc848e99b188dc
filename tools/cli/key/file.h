// What the commands of `shoal key` share.
#pragma once

#include <string>

#include "common/rpc/rpc.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {

// If this process is root and `path` is in /etc/shoal, gives the key file to the user that the servers run as, so that
// they can read it. Returns ", owned by shoal, ..." to append to a message, or "" if the owner was not changed.
std::string GiveToServers(const std::string& path);

// Converts an error from saving a key file at `path` to a Failure with advice on what to do next.
Failure NotSaved(const Error& error, const std::string& verb, const std::string& path);

// Reads a key from standard input. Fails with kNotFound if the input is empty.
Result<ClusterKey> ReadKey();
// Checks that `key` may be saved at `path`. Fails with kExists if a readable file is there that holds another cluster's
// key, another client's key, or no valid key.
Status CheckOldKey(const std::string& path, const ClusterKey& key);
// Parses the address at which other machines are to reach the metaserver. Rejects port 0, and addresses such as
// 127.0.0.1 and 0.0.0.0, which each machine would take to mean itself.
Result<Address> ParseMeta(const std::string& option, const std::string& text);

}  // namespace shoal::cli
