// Between which addresses connections are not encrypted.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/result.h"

namespace shoal {

// Whether a host's name or address means the machine that uses it.
bool IsLoopback(std::string_view host);
// Whether a connection between these IP addresses stays within one machine: no other can hold one from an address of
// this one, as the answers would not leave it.
bool IsWithinOneMachine(std::string_view local, std::string_view remote);

// A range of IP addresses: "10.0.0.0/24", "fd00::/8", or a single one. A plain value.
struct Subnet {
  std::array<uint8_t, 16> address{};  // IPv4 as ::ffff:a.b.c.d
  int bits = 128;                     // of `address`, that all of its addresses share

  static Result<Subnet> Parse(std::string_view text);
  std::string ToString() const;
  bool operator==(const Subnet&) const = default;
};

// Connections are plain within one machine, and within networks that are private already (a setting: `plain`). Both
// ends must think so; all others are encrypted. A plain value.
struct PlainNetworks {
  std::vector<Subnet> subnets;
  bool nowhere = false;  // "none": not even within one machine

  // Of the setting's words: subnets, or "none" alone. Errors name the word.
  static Result<PlainNetworks> Parse(const std::vector<std::string>& words);
  std::string ToString() const;  // "10.0.0.0/24, fd00::/8"; empty: only within one machine
  // Of a connection between these IP addresses.
  bool Allow(std::string_view local, std::string_view remote) const;
  bool operator==(const PlainNetworks&) const = default;
};

}  // namespace shoal
