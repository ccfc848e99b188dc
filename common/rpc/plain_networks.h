// Between which addresses connections are not encrypted.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace shoal {

// Returns whether `host` is "localhost" or a loopback address.
bool IsLoopback(std::string_view host);
// Returns whether a connection between these IP addresses stays within one machine. Another machine can't fake that by
// using a local address, as the replies would never reach it.
bool IsWithinOneMachine(std::string_view local, std::string_view remote);

// A range of IP addresses: "10.0.0.0/24", "fd00::/8", or a single address.
struct Subnet {
  std::array<uint8_t, 16> address{};  // IPv4 as ::ffff:a.b.c.d
  int bits = 128;                     // prefix length within the 128 bits of `address`

  static Result<Subnet> Parse(std::string_view text);
  std::string ToString() const;
  bool operator==(const Subnet&) const = default;
};

// Where connections are left unencrypted: within one machine, and within the private networks listed in the setting
// `plain`. Both ends must agree; all other connections are encrypted.
struct PlainNetworks {
  std::vector<Subnet> subnets;
  bool nowhere = false;  // set by "none": encrypt even within one machine

  // Parses the words of the setting `plain`: subnets, or "none" alone. An error names the offending word.
  static Result<PlainNetworks> Parse(const std::vector<std::string>& words);
  // Returns the subnets, such as "10.0.0.0/24, fd00::/8". Returns "" if only connections within one machine are
  // unencrypted, and "none" if not even those are.
  std::string ToString() const;
  // Returns whether a connection between these IP addresses may be unencrypted.
  bool Allow(std::string_view local, std::string_view remote) const;
  bool operator==(const PlainNetworks&) const = default;
};

}  // namespace shoal
