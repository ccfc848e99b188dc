#include "common/rpc/plain_networks.h"

#include <arpa/inet.h>

#include <algorithm>
#include <charconv>
#include <cstring>
#include <optional>

namespace shoal {
namespace {

constexpr int kV4Prefix = 96;  // length in bits of the prefix ::ffff:0:0 of IPv4-mapped addresses
constexpr std::array<uint8_t, 12> kMapped = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff};

using Ip = std::array<uint8_t, 16>;

bool IsV4(const Ip& ip) { return std::equal(kMapped.begin(), kMapped.end(), ip.begin()); }

std::optional<Ip> ParseIp(std::string_view text) {
  const std::string whole(text.substr(0, text.find('%')));  // without the interface of a link-local address
  Ip ip{};
  if (inet_pton(AF_INET6, whole.c_str(), ip.data()) == 1) return ip;
  std::copy(kMapped.begin(), kMapped.end(), ip.begin());
  if (inet_pton(AF_INET, whole.c_str(), ip.data() + kMapped.size()) == 1) return ip;
  return std::nullopt;
}

bool IsLoopback(const Ip& ip) {
  static constexpr Ip kLoopback6 = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1};
  return IsV4(ip) ? ip[12] == 127 : ip == kLoopback6;
}

// Clears all bits after the first `bits`.
Ip Masked(Ip ip, int bits) {
  for (int i = 0; i < 16; ++i) {
    const int kept = std::clamp(bits - 8 * i, 0, 8);
    ip[static_cast<size_t>(i)] &= static_cast<uint8_t>(0xff00 >> kept);
  }
  return ip;
}

bool Contains(const Subnet& subnet, const Ip& ip) { return Masked(ip, subnet.bits) == subnet.address; }

}  // namespace

bool IsLoopback(std::string_view host) {
  const auto ip = ParseIp(host);
  return ip ? IsLoopback(*ip) : host == "localhost";
}

bool IsWithinOneMachine(std::string_view local, std::string_view remote) {
  const auto here = ParseIp(local), there = ParseIp(remote);
  return there && (IsLoopback(*there) || here == there);
}

Result<Subnet> Subnet::Parse(std::string_view text) {
  const auto bad = [&](const std::string& why) {
    return Fail(ErrorCode::kInvalidArgument,
                "'" + std::string(text) + "' is not a network such as 10.0.0.0/24: " + why);
  };
  const size_t slash = text.find('/');
  const auto ip = ParseIp(text.substr(0, slash));
  if (!ip) return bad("an IP address must come first");
  const bool v4 = IsV4(*ip) && text.substr(0, slash).find(':') == text.npos;
  const int all = v4 ? 32 : 128;
  int bits = all;
  if (slash != text.npos) {
    const std::string_view number = text.substr(slash + 1);
    const auto [end, error] = std::from_chars(number.data(), number.data() + number.size(), bits);
    if (error != std::errc() || end != number.data() + number.size() || bits < 0 || bits > all)
      return bad("behind the '/' must stand a number from 0 to " + std::to_string(all));
  }
  Subnet subnet{*ip, v4 ? kV4Prefix + bits : bits};
  if (Masked(subnet.address, subnet.bits) == subnet.address) return subnet;
  subnet.address = Masked(subnet.address, subnet.bits);
  return bad("did you mean " + subnet.ToString() + "?");
}

std::string Subnet::ToString() const {
  char text[INET6_ADDRSTRLEN] = "";
  const bool v4 = IsV4(address) && bits >= kV4Prefix;
  inet_ntop(v4 ? AF_INET : AF_INET6, address.data() + (v4 ? kMapped.size() : 0), text, sizeof text);
  return std::string(text) + (bits == 128 ? "" : "/" + std::to_string(v4 ? bits - kV4Prefix : bits));
}

Result<PlainNetworks> PlainNetworks::Parse(const std::vector<std::string>& words) {
  PlainNetworks networks;
  for (const std::string& word : words) {
    if (word == "none") {
      networks.nowhere = true;
      continue;
    }
    TRY_ASSIGN(Subnet subnet, Subnet::Parse(word));
    networks.subnets.push_back(subnet);
  }
  if (networks.nowhere && !networks.subnets.empty())
    return Fail(ErrorCode::kInvalidArgument, "'none' stands alone, without " + networks.subnets.front().ToString());
  return networks;
}

std::string PlainNetworks::ToString() const {
  std::string text = nowhere ? "none" : "";
  for (const Subnet& subnet : subnets) text += (text.empty() ? "" : ", ") + subnet.ToString();
  return text;
}

bool PlainNetworks::Allow(std::string_view local, std::string_view remote) const {
  const auto here = ParseIp(local), there = ParseIp(remote);
  if (nowhere || !here || !there) return false;
  if (IsWithinOneMachine(local, remote)) return true;
  return std::ranges::any_of(subnets, [&](const Subnet& s) { return Contains(s, *here) && Contains(s, *there); });
}

}  // namespace shoal
