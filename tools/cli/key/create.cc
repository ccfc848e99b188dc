// shoal key create [FILE]: creates the secret key that a cluster's servers and clients share.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/cluster/contact.h"
#include "common/daemon/server_main.h"
#include "common/rpc/rpc.h"
#include "tools/cli/key/file.h"

namespace shoal::cli {
namespace {

Status Fill(const std::vector<std::string>& meta, const std::vector<std::string>& plain, ClusterKey& key) {
  for (const std::string& text : meta) {
    TRY_ASSIGN(Address address, ParseMeta("--meta", text));
    key.meta.push_back(std::move(address));
  }
  auto networks = PlainNetworks::Parse(plain);
  if (!networks) return ::shoal::Fail(networks.error().code, "--plain: " + networks.error().message);
  key.plain = *networks;
  return {};
}

}  // namespace

int RunKeyCreate(const Arguments& arguments) {
  Command command("key create", "Creates a cluster key: 32 random bytes, in a file that only its owner can read.");
  std::string path = kDefaultKey;
  std::vector<std::string> meta, plain;
  command.options().Argument("FILE", &path, std::string("The new file (default: ") + kDefaultKey + ")", false);
  command.options().List("meta", &meta,
                         "For a cluster of several machines: address of the one that the metaserver runs on. The file "
                         "tells it to servers and clients, and servers that have it listen on the network",
                         "HOST[:PORT]");
  command.options().List("plain", &plain,
                         "Networks that are private already: connections within them are not encrypted", "SUBNET");
  command.options().Epilogue(
      "Every server and client of the cluster needs the file: ssh HOST cat /etc/shoal/cluster.key | shoal key install\n"
      "Whoever has the key has full access.");
  if (auto exit = command.Parse(arguments)) return *exit;
  // Reject --meta with an empty value, which an unset shell variable would produce.
  const bool given = std::ranges::any_of(arguments, [](const auto& word) { return word.starts_with("--meta"); });
  if (given && meta.empty()) return command.Fail(Failure::Usage("--meta: the address is missing"));
  path = AbsolutePath(path);
  if (Status usable = ClusterKey::CheckCrypto(); !usable) return command.Fail(usable.error());
  ClusterKey key = ClusterKey::Random();
  if (Status filled = Fill(meta, plain, key); !filled) return command.Fail(Failure::Usage(filled.error().message));
  if (Status saved = key.Save(path); !saved) return command.Fail(NotSaved(saved.error(), "key create", path));
  std::string text = fmt::format("Created {}{}.\n", path, GiveToServers(path));
  nlohmann::ordered_json object{{"path", path}};
  if (key.meta.empty()) {
    text += "Copy it to every server and client of the cluster, keeping its owner and mode";
    text += path == kDefaultKey ? ".\n" : ", and name it there with --key FILE.\n";
  } else {
    object["meta"] = nlohmann::ordered_json::array();
    for (const Address& address : key.meta) object["meta"].push_back(address.ToString());
    text += fmt::format("On every other machine of the cluster, run:\n  ssh {} cat {} | shoal key install\n",
                        key.meta.front().host, Quoted(path));
  }
  return command.Answer(object, text);
}

}  // namespace shoal::cli
