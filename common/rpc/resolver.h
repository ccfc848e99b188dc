// Host name resolution. The process caches the last answer for each name, even one that came too late for its caller:
// if the first name server is silent, glibc needs five seconds for every lookup. Thread-safe.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal {

// Returns whether `host` is a name rather than an IP address.
bool IsHostName(const std::string& host);

using IpAddresses = std::vector<std::string>;

// Resolves `host` in the background, joining a lookup of the same name if one is running. `answered` may be called on
// any thread, but not after the destructor, and must not call this file's functions. An error has the reason
// kUnknownHost or kNoNameService.
class NameLookup {
 public:
  NameLookup(std::string host, std::function<void(const Result<IpAddresses>&)> answered);
  ~NameLookup();
  NameLookup(const NameLookup&) = delete;
  NameLookup& operator=(const NameLookup&) = delete;

 private:
  const std::string host_;
  const std::function<void(const Result<IpAddresses>&)> answered_;
};

// Returns the cached addresses of `host`. Empty if no lookup has succeeded yet, or the last answer was that there is no
// such host.
IpAddresses LastAddressesOf(const std::string& host);

// Blocks until each host name has been looked up once in this process, for 30 seconds at most. Call it before
// connecting with a short timeout.
void AwaitNames(const std::vector<Address>& addresses);

// Returns whether `host` resolves to an address of this machine. Blocks.
bool IsThisMachine(const std::string& host);

}  // namespace shoal
