// Fuzzes the TLS handshake between a client and a server by changing their messages in transit.
//
// An input says how each message is changed: bytes are altered, removed or inserted, or the message is cut short.
// Either end may refuse the other. If both complete the handshake, they must have the same keys, and the server must
// have the client's true identity.
#include "common/rpc/tls_handshake.h"
#include "tests/fuzz/fuzz.h"

using namespace shoal;
using namespace shoal::rpc_internal;
using fuzz::Input;

namespace {

constexpr int kMaxTurns = 6;

std::string Changed(Input& input, std::string bytes) {
  for (int left = input.Byte() % 4; left > 0 && !bytes.empty(); --left) {
    const size_t at = input.Number<uint16_t>() % bytes.size();
    const uint8_t how = input.Byte() % 8;
    if (how < 5) {
      bytes[at] = static_cast<char>(bytes[at] ^ input.Byte());
    } else if (how == 5) {
      bytes.erase(at, input.Byte());
    } else if (how == 6) {
      bytes.insert(at, input.TakeSized());
    } else {
      bytes.resize(at);
    }
  }
  return bytes;
}

// The client or the server side of the handshake. It ignores further bytes once it has finished or failed.
struct End {
  End(const ClusterKey& key, const pb::PeerIdentity* self) : handshake(key, self) {}
  TlsHandshake handshake;
  Result<bool> done = false;

  void Take(std::string_view bytes) {
    if (done && !*done) done = handshake.Take(bytes);
  }
  bool IsDone() const { return done && *done; }
};

}  // namespace

std::vector<std::string> fuzz::Seeds() {
  std::vector<std::string> seeds{""};
  for (size_t before = 0; before < 4; ++before) {  // how many messages arrive unchanged before the changed one
    for (uint16_t at = 0; at < 600; at = static_cast<uint16_t>(at * 2 + 1))
      seeds.push_back(std::string(before, '\0') + "\1" + Raw(at) + "\1\1");
  }
  seeds.push_back("\1" + Raw(uint16_t{0}) + "\6" + Sized("GET / HTTP/1.0\r\n\r\n"));
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static const ClusterKey key = ClusterKey::ForTest();
  Input input(data, size);
  const bool unchanged = input.empty();
  pb::PeerIdentity self;
  self.set_role(pb::ROLE_CLIENT);
  self.set_name("laptop");
  End client(key, &self), server(key, nullptr);
  client.Take("");
  for (int turn = 0; turn < kMaxTurns; ++turn) {
    const std::string sent = Changed(input, client.handshake.Output());
    if (!sent.empty()) server.Take(sent);
    const std::string answered = Changed(input, server.handshake.Output());
    if (!answered.empty()) client.Take(answered);
    if (sent.empty() && answered.empty()) break;
  }
  const bool both = client.IsDone() && server.IsDone();
  CHECK(both || !unchanged);
  if (!both) return 0;
  CHECK(client.handshake.binding() == server.handshake.binding());
  CHECK(server.handshake.peer().identity.name() == "laptop");
  return 0;
}
