// shoal dev start: a cluster on this machine; or what is not running of it.
#include <fmt/format.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "common/daemon/capacity.h"
#include "common/daemon/server_main.h"
#include "tools/cli/command.h"
#include "tools/cli/dev/gateway.h"
#include "tools/cli/dev/process.h"
#include "tools/cli/dev/report.h"

namespace shoal::cli {
namespace dev {
namespace {

// The flags; what was not given says nothing about an existing cluster.
struct Wanted {
  std::string dir = "./shoal-dev";
  uint32_t metaservers = 1;
  uint32_t chunkservers = 3;
  uint32_t replicas = 3;
  uint64_t capacity = 0;
  std::string mount;
  bool no_mount = false;
  bool s3 = false;
};

// Where the flags contradict the cluster that is there, or "".
std::string Contradiction(const Options& options, const Wanted& wanted, const Layout& layout) {
  if (options.Given("chunkservers") && wanted.chunkservers != layout.chunkservers.size()) {
    return fmt::format("--chunkservers {}, but the cluster has {} (to add one: shoal dev add-chunkserver --dir {})",
                       wanted.chunkservers, layout.chunkservers.size(), Quoted(wanted.dir));
  }
  if (options.Given("metaservers") && wanted.metaservers != layout.Metaservers().size())
    return fmt::format("--metaservers {}, but the cluster has {}", wanted.metaservers, layout.Metaservers().size());
  if (options.Given("replicas") && wanted.replicas != layout.replicas) {
    return fmt::format("--replicas {}, but the cluster keeps {} copies", wanted.replicas, layout.replicas);
  }
  if (options.Given("capacity") && wanted.capacity != layout.capacity) {
    return fmt::format("--capacity {}, but the cluster was created with {}", FormatSize(wanted.capacity),
                       layout.capacity ? FormatSize(layout.capacity) : "the file system's size");
  }
  if (options.Given("mount") && !layout.mount.empty() && AbsolutePath(wanted.mount) != layout.mount) {
    return fmt::format("--mount {}, but the cluster is mounted at {}", wanted.mount, layout.mount);
  }
  return {};
}

// A directory of other things is refused before anything is made in it, even the lock.
std::expected<void, Failure> CheckDirectory(const std::string& dir) {
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(dir, error)) {
    const std::string name = entry.path().filename();
    if (IsOurs(name)) continue;
    if (const auto there = Layout::Load(dir); there || there.error().code != ErrorCode::kNotFound) break;
    return std::unexpected(Failure::Usage(fmt::format("{} is neither empty nor a cluster: it contains '{}'", dir, name),
                                          "name a new or empty directory: shoal dev start --dir DIR"));
  }
  return {};
}

std::expected<Layout, Failure> NewLayout(const Wanted& wanted, const Options& options) {
  Layout layout;
  layout.dir = wanted.dir;
  layout.replicas = options.Given("replicas") ? wanted.replicas : std::min(wanted.replicas, wanted.chunkservers);
  layout.capacity = wanted.capacity;
  if (layout.replicas > wanted.chunkservers) {
    return std::unexpected(Failure::Usage(fmt::format("--replicas {} needs at least as many chunkservers, not {}",
                                                      layout.replicas, wanted.chunkservers)));
  }
  layout.is_new = true;
  if (!wanted.no_mount) layout.mount = wanted.mount.empty() ? wanted.dir + "/mnt" : AbsolutePath(wanted.mount);
  for (uint32_t i = 1; i <= wanted.metaservers + wanted.chunkservers; ++i) {
    const bool stores = i > wanted.metaservers;
    auto server = stores ? layout.NewServer(fmt::format("chunkserver-{}", i - wanted.metaservers), wanted.capacity)
                         : layout.NewServer(i == 1 ? "metaserver" : fmt::format("metaserver-{}", i));
    if (!server) return std::unexpected(Failure::Of(server.error()));
    if (i == 1) layout.metaserver = *server;
    else (stores ? layout.chunkservers : layout.standbys).push_back(*server);
  }
  return layout;
}

// A metaserver without its directory would begin a new file system, which the chunkservers of the old one refuse.
bool MetadataIsLost(const Layout& layout) {
  std::error_code error;
  for (const Server& server : layout.Metaservers()) {
    if (std::filesystem::exists(layout.dir + "/" + server.name + "/db", error) || error) return false;
  }
  for (const Server& server : layout.chunkservers) {
    for (const char* folder : {"/chunks", "/packs"}) {
      const std::string replicas = layout.dir + "/" + server.name + folder;
      for (const auto& entry : std::filesystem::recursive_directory_iterator(replicas, error)) {
        if (entry.is_regular_file(error)) return true;
      }
    }
  }
  return false;
}

std::expected<Layout, Failure> FindOrMake(const Wanted& wanted, const Options& options) {
  auto there = Layout::Load(wanted.dir);
  if (!there && there.error().code == ErrorCode::kStale)
    return std::unexpected(Failure::Of(there.error(), "shoal dev wipe --dir " + Quoted(wanted.dir)));
  if (!there && there.error().code != ErrorCode::kNotFound) return std::unexpected(Failure::Of(there.error()));
  if (!there) {
    auto made = NewLayout(wanted, options);
    if (!made) return made;
    if (Status saved = made->Save(); !saved) return std::unexpected(Failure::Of(saved.error()));
    return *made;
  }
  if (std::string difference = Contradiction(options, wanted, *there); !difference.empty()) {
    return std::unexpected(
        Failure::Usage(fmt::format("{}: {}", wanted.dir, difference),
                       fmt::format("leave out the option, or delete the cluster with its data: shoal dev wipe --dir {}",
                                   Quoted(wanted.dir))));
  }
  if (MetadataIsLost(*there)) {
    return std::unexpected(Failure::Of(
        {ErrorCode::kNotFound,
         fmt::format("{}/metaserver/db, the metadata of this cluster, is missing, but its files are there",
                     wanted.dir)},
        fmt::format("put it back, or restore a backup: shoal meta restore BACKUP --to {0}; to delete the cluster with "
                    "its data: shoal dev wipe --dir {1}",
                    Quoted(wanted.dir + "/metaserver"), Quoted(wanted.dir))));
  }
  if (there->mount.empty() && options.Given("mount")) there->mount = AbsolutePath(wanted.mount);
  if (Status saved = there->Save(); !saved) return std::unexpected(Failure::Of(saved.error()));
  return *there;
}

std::string NextSteps(const Layout& layout) {
  std::string text;
  if (!layout.mount.empty()) text += fmt::format("\nThe file system is mounted at {}\n", layout.mount);
  text += fmt::format("\nPoint the other commands at this cluster:\n  export SHOAL_CONFIG={}\n",
                      Quoted(layout.ClientConfigPath()));
  text += "\nThen try:\n  shoal status\n";
  if (!layout.mount.empty()) text += fmt::format("  shoal stat {}/FILE\n", Quoted(layout.mount));
  if (layout.chunkservers.size() >= 6 && layout.replicas <= 3)
    text += "  shoal policy set shoal:/ --code 4+2 --after 0 --recursive --wait\n";
  return text + fmt::format("  shoal dev stop --dir {}\n", Quoted(layout.dir));
}

// The servers run then; said, so that nobody takes the empty directory for the mount.
Failure NotMounted(const Layout& layout, const Error& why) {
  return Failure::Of(
      {why.code,
       fmt::format(
           "the servers are running, but nothing is mounted at {}, and files written there stay on the local disk: {}",
           layout.mount, why.message)},
      fmt::format(
          "correct that and run 'shoal dev start --dir {0}' again, or use the cluster without a mount: shoal dev start --no-mount --dir {0}; to stop the servers: shoal dev stop --dir {0}",
          Quoted(layout.dir)));
}

// Mounted all the same: how else could files be deleted, or read.
Failure NotWritable(const Layout& layout, const Error& why) {
  std::string mounted = layout.mount.empty() ? "" : fmt::format(" and is mounted at {}", layout.mount);
  return Failure::Of(
      {why.code,
       fmt::format("the cluster in {} is running{}, but can't be written to: {}", layout.dir, mounted, why.message)},
      why.code == ErrorCode::kReadOnly
          ? fmt::format("shoal mode --config {}", Quoted(layout.ClientConfigPath()))
          : fmt::format(
                "see the free space with 'shoal df --config {}', then delete files and the snapshots or trash that keep them, or add space: shoal dev add-chunkserver --dir {}",
                Quoted(layout.ClientConfigPath()), Quoted(layout.dir)));
}

int AnswerStarted(const Command& command, const Layout& layout, const std::vector<std::string>& started) {
  nlohmann::ordered_json report = ReportJson(layout);
  report["started"] = started;
  std::string text = ReportText(layout) + NextSteps(layout);
  if (layout.has_gateway()) {
    const Result<S3Access> s3 = AccessToGateway(layout);
    if (!s3) return command.Fail(s3.error());
    report["s3"] = {{"endpoint", s3->endpoint}, {"access_key", s3->access_key}, {"secret_key", s3->secret_key}};
    text += GatewayHints(layout, *s3);
  }
  return command.Answer(report, text);
}

int Start(const Command& command, const Wanted& wanted, const Options& options) {
  if (const auto usable = CheckDirectory(wanted.dir); !usable) return command.Fail(usable.error());
  std::error_code error;
  std::filesystem::create_directories(wanted.dir + "/run", error);
  if (error) return command.Fail(Failure::Of(ErrnoError(error.value(), "can't create " + wanted.dir)));
  auto lock = LockCluster(wanted.dir);
  if (!lock) return command.Fail(lock.error());
  auto layout = FindOrMake(wanted, options);
  if (!layout) return command.Fail(layout.error());
  if (wanted.s3 && !layout->has_gateway()) {
    if (const Status added = AddGateway(*layout); !added) return command.Fail(added.error());
  }
  auto started = StartServers(*layout);
  if (!started) return command.Fail(started.error(), "shoal dev status --dir " + Quoted(layout->dir));
  Status ready = AwaitWritable(*layout, 120s);
  const bool runs = ready || ready.error().code == ErrorCode::kNoSpace || ready.error().code == ErrorCode::kReadOnly;
  if (!runs) return command.Fail(ready.error(), "shoal dev status --dir " + Quoted(layout->dir));
  const Result<bool> serves_s3 = StartGateway(*layout);
  if (wanted.no_mount) layout->mount.clear();  // this time; the saved layout keeps it
  auto mounted = StartMount(*layout);
  if (!mounted) return command.Fail(NotMounted(*layout, mounted.error()));
  if (*mounted) started->push_back("mount");
  if (!ready) return command.Fail(NotWritable(*layout, ready.error()));
  if (!serves_s3) return command.Fail(serves_s3.error(), "the cluster runs without S3; see " + layout->LogPath("s3"));
  if (*serves_s3) started->push_back("s3");
  return AnswerStarted(command, *layout, *started);
}

}  // namespace
}  // namespace dev

int RunDevStart(const Arguments& arguments) {
  Command command(
      "dev start",
      "Starts a development cluster on this machine: a metaserver, chunkservers and a mount, all under one directory.\nIf the cluster exists, starts the parts that are not running.");
  dev::Wanted wanted;
  Options& options = command.options();
  options.Text("dir", &wanted.dir, "Directory of the cluster", "DIR");
  options.Number(
      "metaservers", &wanted.metaservers,
      "Number of metaservers of a new cluster; with 3 one may fail. More than one need the package etcd-server", 1, 7);
  options.Number("chunkservers", &wanted.chunkservers,
                 "Number of chunkservers of a new cluster. Each counts as a machine, so 6 allow the erasure code 4+2",
                 1, 64);
  options.Number("replicas", &wanted.replicas, "Number of copies of each chunk in a new cluster", 1, 16);
  options.Size("capacity", &wanted.capacity,
               "Bytes that each chunkserver may use (default: the size of its file system)");
  options.Text("mount", &wanted.mount, "Mount point (default: DIR/mnt)", "DIR");
  options.Flag("no-mount", &wanted.no_mount, "Do not mount the file system");
  options.Flag("s3", &wanted.s3, "Also run an S3 gateway from now on, and print its address and keys");
  options.Epilogue(
      "Returns when files can be written with all their copies. To restart a server that was killed, run the command again.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (wanted.no_mount && !wanted.mount.empty())
    return command.Fail(Failure::Usage("--mount and --no-mount exclude each other"));
  if (Status enough = CheckCapacity(wanted.capacity); !enough) {
    return command.Fail(Failure::Usage("--capacity: " + enough.error().message, "shoal dev start --help"));
  }
  if (const Status there = wanted.s3 ? dev::CheckGatewayInstalled() : Status(); !there)
    return command.Fail(there.error(), dev::HowToGetGateway());
  wanted.dir = AbsolutePath(wanted.dir);
  return dev::Start(command, wanted, options);
}

}  // namespace shoal::cli
