// The advice that `shoal setup` gives when it receives the key of a cluster other than this machine's. One of the two
// clusters was probably created by mistake, so the advice depends on whether this machine's cluster has files.
#include <fmt/format.h>
#include <unistd.h>

#include "common/base/printable.h"
#include "common/daemon/server_main.h"
#include "common/proto/events.pb.h"
#include "metaserver/db/state_db.h"
#include "tools/cli/meta/connection.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

bool HasNoFiles() {
  const auto metaserver = MetaConnection::Connect({.key = kDefaultKey, .patience = 3s}, "setup");
  if (!metaserver) return false;
  const Result<pb::TopResponse> top = AskOverview(**metaserver, true);
  return top && top->overview().status().inodes() == 1;
}

// Returns shell commands, each followed by "&&", that stop this machine's servers and rename their data out of the way.
// Returns an empty string if they have no data.
std::string CommandsToSetAside() {
  std::string commands;
  if (const auto file = LoadSettings("metaserver"); file && meta::HasState(file->Value("data")))
    commands += "systemctl disable --now shoal-metaserver shoal-etcd && shoal meta set-aside --dir " +
                Quoted(file->Value("data")) + " && ";
  std::string directories;
  std::string units = "shoal-chunkserver";
  for (const std::string server : {"chunkserver", kSsdSettings}) {
    const auto file = LoadSettings(server);
    if (!file || file->Value("data").empty()) continue;
    if (server == kSsdSettings) units += std::string(" ") + kSsdUnit;
    for (const std::string& one : DirectoriesIn(*file)) {
      if (access((one + "/identity").c_str(), F_OK) != 0) continue;
      directories += fmt::format("mv -T --backup=t {0} {1} && install -d -o shoal -g shoal {0} && ", Quoted(one),
                                 Quoted(one + ".old"));
    }
  }
  return directories.empty() ? commands : "systemctl stop " + units + " && " + commands + directories;
}

}  // namespace

std::string HowToLeave() {
  const std::string servers = CommandsToSetAside();
  const std::string leave = fmt::format("{0}mv --backup=t {1} {1}.old; then repeat this command", servers, kDefaultKey);
  if (HasNoFiles()) return "this machine's cluster has no files. To leave it: " + leave;
  const std::string check = "check which machine the key came from";
  if (servers.empty()) return check + ". Only if this machine is to leave its cluster: " + leave;
  return check + ", and take the key from a server of this machine's cluster";
}

}  // namespace shoal::cli::setup
