// Host names. The process remembers the last answer for each, however late it came: with a silent first name server,
// glibc needs five seconds for every question. Any thread.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "common/rpc/rpc.h"

namespace shoal {

// Whether it is not an IP address.
bool IsHostName(const std::string& host);

using IpAddresses = std::vector<std::string>;

// Asks the name service, unless the same question is under way. `answered` is called on any thread, but not after the
// destructor, and must not use this file's functions. An error has the reason kUnknownHost or kNoNameService.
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

// Empty: there was no answer yet, or the last one said that there is no such host.
IpAddresses LastAddressesOf(const std::string& host);

// Blocks until each name has been asked for once in this process, for half a minute at most. For whoever then connects
// with little timeout.
void AwaitNames(const std::vector<Address>& addresses);

// Whether the host has an address of this machine. Blocks.
bool IsThisMachine(const std::string& host);

}  // namespace shoal
