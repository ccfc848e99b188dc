// shoal key install [FILE]: reads a cluster's key file from standard input, and installs it on this machine.
#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <iterator>
#include <nlohmann/json.hpp>

#include "common/daemon/server_main.h"
#include "common/os/files.h"
#include "common/rpc/client_key.h"
#include "common/rpc/rpc.h"
#include "tools/cli/key/file.h"

namespace shoal::cli {
namespace {

constexpr const char* kHow = "ssh HOST cat /etc/shoal/cluster.key | shoal key install (HOST: one that has the key)";

// Keeps the key file that is about to be replaced as PATH.replaced-N, and returns that name. The file may be the only
// copy of its cluster's key. A hard link preserves its owner and mode.
Result<std::string> KeepOldKey(const std::string& path) {
  for (int number = 1;; ++number) {
    std::string kept = fmt::format("{}.replaced-{}", path, number);
    if (linkat(AT_FDCWD, path.c_str(), AT_FDCWD, kept.c_str(), AT_SYMLINK_FOLLOW) == 0) return kept;
    if (errno != EEXIST) return Fail(ErrnoError(errno, "can't keep the old key as " + kept));
  }
}

}  // namespace

int RunKeyInstall(const Arguments& arguments) {
  Command command(
      "key install",
      "Reads a cluster's key file from standard input, and saves it so that the servers and root can read it.");
  std::string path = kDefaultKey;
  bool replace = false;
  command.options().Argument("FILE", &path,
                             std::string("Where to save it (default: ") + kDefaultKey +
                                 "; for an ordinary user's client key ~/.config/shoal/client.key)",
                             false);
  command.options().Flag("replace", &replace, "Replace the key of another cluster, which is kept as FILE.replaced-N");
  command.options().Epilogue(std::string("For example: ") + kHow);
  if (auto exit = command.Parse(arguments)) return *exit;
  if (isatty(STDIN_FILENO)) return command.Fail(Failure::Usage("the key is read from standard input", kHow));
  auto key = ReadKey();
  if (!key && key.error().code == ErrorCode::kNotFound) key.error().code = ErrorCode::kInvalidArgument;
  if (!key) return command.Fail(key.error(), kHow);
  const std::string home = HomeKeyFile();
  if (path == kDefaultKey && !key->identity.empty() && geteuid() != 0 && !home.empty()) {
    path = home;
    (void)MakeDirectories(RealFiles(), path.substr(0, path.rfind('/')));
  }
  path = AbsolutePath(path);
  const Status old = CheckOldKey(path, *key);
  if (!old && !replace) {
    return command.Fail(
        old.error(),
        "check which machine the key came from. Only if this machine is to leave its cluster, stop its servers, and run this again with --replace");
  }
  const Result<std::string> kept = old ? std::string() : KeepOldKey(path);
  if (!kept) return command.Fail(kept.error(), "move " + Quoted(path) + " to a safe place, and run this again");
  if (path == kDefaultKey && geteuid() == 0) (void)MakeDirectories(RealFiles(), path.substr(0, path.rfind('/')));
  if (Status saved = key->Save(path, true); !saved) return command.Fail(NotSaved(saved.error(), "key install", path));
  std::string text = fmt::format("Saved {}{}.\n", path, GiveToServers(path));
  nlohmann::ordered_json object{{"path", path}, {"meta", nlohmann::ordered_json::array()}};
  if (!old) {
    object["replaced"] = *kept;
    text += fmt::format("The key that it replaces is kept as {}.\n", *kept);
  }
  for (const Address& address : key->meta) object["meta"].push_back(address.ToString());
  if (key->meta.empty()) {
    text +=
        "It does not say where the metaserver is: set 'meta = HOST' in /etc/shoal/chunkserver.conf and client.conf.\n";
  } else {
    text += fmt::format("The metaserver is at {}.\n", key->meta.front().ToString());
  }
  return command.Answer(object, text);
}

}  // namespace shoal::cli
