// shoal-chunkserver: options -> ChunkServer.
#include <fmt/format.h>

#include "chunkserver/server/server.h"
#include "common/base/version.h"
#include "common/cluster/class_label.h"
#include "common/cluster/contact.h"
#include "common/daemon/capacity.h"
#include "common/daemon/server_main.h"
#include "common/os/host_name.h"
#include "common/os/processors.h"

namespace shoal {
namespace {

constexpr Duration kFirstTry = 3s;  // to register: how long the start waits for the outcome

// Settings of the program as they are written on the command line or in the file.
struct Settings : ServerSettings {
  ChunkServerOptions server;
  std::vector<std::string> data;
  std::vector<std::string> meta{fmt::format("127.0.0.1:{}", kMetaPort)};
  std::vector<std::string> advertise;
  uint64_t capacity = 0;
  uint32_t loops = 0;
  uint32_t disk_depth = 0;
  bool buffered_io = false;
};

void Declare(Options& options, Settings& settings) {
  options.ConfigFile("/etc/shoal/chunkserver.conf");
  options.List("data", &settings.data, "Data directory, one per disk; DIR:capacity=SIZE limits its size", "DIR");
  options.List("meta", &settings.meta,
               "Address of the metaserver; several are tried in turn. The key file may name it instead", "HOST:PORT");
  settings.Declare(options);
  options.Text("name", &settings.server.name, "Name of this server in the cluster (default: the host name)");
  options.Text(
      "host", &settings.server.host,
      "Name of the machine that it runs on, as a failure domain (default: servers that run on one kernel are on "
      "one machine, under its host name)");
  options.Text("rack", &settings.server.rack, "Rack that it is in, as a failure domain");
  options.Text("class", &settings.server.storage_class,
               "Its kind of storage, such as ssd or hdd, for the --hot and --cold of 'shoal policy set'");
  options.Size("capacity", &settings.capacity,
               "Bytes that Shoal may use in each data directory (default: the size of its file system)");
  options.Size("reserved", &settings.server.reserved_bytes, "Bytes to leave free on each file system");
  options.Size("pack-up-to", &settings.server.pack_bytes,
               "New replicas of up to this size, at most 64 KiB, share files on the disk (0: each has its own)");
  options.Flag("buffered-io", &settings.buffered_io,
               "Pass all data through the page cache (default: large reads and writes bypass it on fast disks, "
               "unless btrfs compresses them)");
  options.List("advertise", &settings.advertise,
               "Address that others use to connect, where it is not the one from which this server reaches the "
               "metaserver (as behind NAT); with several, one for each network",
               "HOST[:PORT]");
  options.Rate("scrub-rate", &settings.server.scrub_rate,
               "Rate per data directory at which all data is read and verified in the background (0: never)");
  options.Number("loops", &settings.loops, "Number of network threads (0: half of the processors, at most 16)", 0, 64);
  options.Number("disk-depth", &settings.disk_depth,
                 "Reads and writes that each data directory's disk gets at once (0: by the kind of device)", 0, 256);
}

Result<DataDirectory> ParseDirectory(const std::string& text, uint64_t capacity) {
  DataDirectory directory{text, capacity};
  size_t colon = text.rfind(":capacity=");
  if (colon != text.npos) {
    auto size = ParseSize(std::string_view(text).substr(colon + 10));
    if (!size) return Fail(size.error().code, fmt::format("--data {}: {}", text, size.error().message));
    directory = {text.substr(0, colon), *size};
  }
  directory.path = AbsolutePath(directory.path);
  return directory;
}

Status Check(Settings& settings) {
  if (settings.data.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "--data DIR is missing: name a directory for the chunks, such as /var/lib/shoal/chunkserver");
  }
  for (const std::string& text : settings.data) {
    TRY_ASSIGN(DataDirectory directory, ParseDirectory(text, settings.capacity));
    if (Status enough = CheckCapacity(directory.capacity); !enough) {
      return Fail(enough.error().code, fmt::format("--capacity of {}: {}", directory.path, enough.error().message));
    }
    directory.depth = settings.disk_depth;
    settings.data_directories.push_back(directory.path);
    settings.server.directories.push_back(std::move(directory));
  }
  for (const std::string& text : settings.meta) {
    TRY_ASSIGN(Address address, ParseAddressOption("--meta", text, kMetaPort));
    settings.server.metaservers.push_back(std::move(address));
  }
  if (settings.server.metaservers.empty())
    return Fail(ErrorCode::kInvalidArgument, "--meta HOST:PORT is missing: give the address of the metaserver");
  if (Status valid = CheckClassLabel(settings.server.storage_class); !valid)
    return Fail(valid.error().code, "--class: " + valid.error().message);
  settings.MakeAbsolute();
  TRY_ASSIGN(settings.server.listen, ParseAddressOption("--listen", settings.listen, kChunkPort));
  for (const std::string& text : settings.advertise) {
    TRY_ASSIGN(Address address, ParseAddressOption("--advertise", text, 0));
    if (IsEveryAddress(address.host)) {
      return Fail(ErrorCode::kInvalidArgument,
                  fmt::format("--advertise {}: others don't find this server there: give its address in their network "
                              "('ip address' lists it), or its name",
                              text));
    }
    settings.server.advertise.push_back(std::move(address));
  }
  settings.server.version = Version();
  if (settings.server.name.empty()) settings.server.name = HostName();
  settings.server.network_loops =
      static_cast<int>(settings.loops ? settings.loops : std::clamp(UsableProcessors() / 2, 1u, 16u));
  return {};
}

// The chunkserver as RunServer sees it.
class Running : public RunningServer {
 public:
  explicit Running(ChunkServerOptions options) : server_(WithCallbacks(std::move(options))) {}
  // Without a metaserver it starts all the same; what would never serve does not.
  Status Start() override {
    TRY(server_.Start());
    return server_.AwaitFirstTry(kFirstTry);
  }
  void OnFatal(std::function<void(const Error&)> callback) override { on_fatal_ = std::move(callback); }
  void OnRestart(std::function<void()> callback) override { on_restart_ = std::move(callback); }
  void Stop() override { server_.Stop(); }
  uint16_t port() const override { return server_.port(); }
  Metrics& metrics() override { return server_.metrics(); }
  Status Health() const override {
    if (server_.serving()) return {};
    return Fail(ErrorCode::kNotReady, server_.state());
  }
  Status Readiness() const override { return server_.Readiness(); }
  void AwaitLoops() const override { server_.AwaitLoops(); }
  std::string StatusMembers() const override {
    std::string scrubs;
    for (const ScrubStatus& s : server_.scrubs()) {
      scrubs += fmt::format(
          "{}{{\"directory\": {}, \"running\": {}, \"done_percent\": {:.1f}, \"errors\": {}, \"orphan_files\": {}, "
          "\"last_pass_started_seconds\": {}, \"last_pass_ended_seconds\": {}, \"last_pass_errors\": {}}}",
          scrubs.empty() ? "" : ", ", JsonQuote(s.directory), s.running, 100 * s.part, s.errors, s.orphans,
          s.last_started, s.last_ended, s.last_errors);
    }
    return fmt::format("\"state\": {}, \"scrub\": [{}]", JsonQuote(server_.state()), scrubs);
  }

 private:
  ChunkServerOptions WithCallbacks(ChunkServerOptions options) {
    options.on_refused = [this](const Error& why) { on_fatal_(why); };
    options.on_late_disk = [this] { on_restart_(); };
    return options;
  }
  std::function<void()> on_restart_ = [] {};
  std::function<void(const Error&)> on_fatal_ = [](const Error&) {};
  ChunkServer server_;
};

}  // namespace

int Main(int argc, char** argv) {
  Settings settings;
  settings.program = "shoal-chunkserver";
  settings.listen = fmt::format("127.0.0.1:{}", kChunkPort);
  settings.server.scrub_rate = 8ull << 20;
  Options options(settings.program, "Stores chunks of a Shoal cluster on local disks and serves them.",
                  "SHOAL_CHUNKSERVER_");
  Declare(options, settings);
  auto start = PrepareServer(
      settings, options, argc, argv, [&] { return Check(settings); }, [](const ClusterKey&) { return kChunkPort; });
  if (!start) return start.error();
  if (!options.Given("meta") && !start->key.meta.empty()) settings.server.metaservers = start->key.meta;
  if (options.Given("buffered-io")) settings.server.buffered_io = settings.buffered_io;
  settings.server.listen = start->listen;
  settings.server.key = start->key;
  return RunServer(settings, [&settings] { return std::make_unique<Running>(settings.server); });
}

}  // namespace shoal

int main(int argc, char** argv) { return shoal::Main(argc, argv); }
