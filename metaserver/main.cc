// shoal-metaserver: options -> MetaServer.
#include <fmt/format.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <map>

#include "common/base/ini.h"
#include "common/base/printable.h"
#include "common/cluster/contact.h"
#include "common/daemon/daemon.h"
#include "common/daemon/server_main.h"
#include "common/os/processors.h"
#include "common/proto/events.pb.h"
#include "metaserver/server/mark.h"
#include "metaserver/server/reserve.h"
#include "metaserver/server/server.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/web/pages.h"

namespace shoal {
namespace {

// Settings of the program as they are written on the command line or in the file.
struct Settings : ServerSettings {
  MetaServerOptions server;
  std::string sync = "periodic";
  std::vector<std::string> join, meta;
  std::string advertise;
  uint32_t threads = 0;
  Duration cluster_backup_every = std::chrono::minutes(3);
  bool wait_to_join = false;
};

void Declare(Options& options, Settings& settings) {
  options.ConfigFile("/etc/shoal/metaserver.conf");
  options.Text(
      "data", &settings.server.data_dir,
      "Directory of the metadata. With an empty one it joins the other metaservers; a new file system is created only where there has been none",
      "DIR");
  options.Text(
      "mark-dir", &settings.server.mark_dir,
      "Directory, on another disk than --data, in which it notes that there is a file system (default: /var/lib/shoal-marks if the key is in /etc, else that of the key)",
      "DIR");
  settings.Declare(options);
  options.Text("name", &settings.server.name,
               "Name of this server in logs and status pages. Among several, it is the machine's name unless given");
  options.Number("replicas", &settings.server.replicas, "Number of copies of each chunk, for a new file system", 1, 16);
  options.Number(
      "min-copies", &settings.server.min_copies,
      "Minimum number of copies that a write must reach before it is acknowledged (1 in a cluster of one server)", 1,
      16);
  options.Choice("sync", &settings.sync, {"periodic", "always"},
                 "When metadata changes are synced: periodically and on fsync, or before every answer");
  options.Time("sync-interval", &settings.server.sync_interval,
               "With sync=periodic: changes reach the disk within this time");
  options.Time("session-timeout", &settings.server.session_timeout,
               "Time after which a client that does not respond loses its locks and leases");
  options.Time("grace", &settings.server.rereplication_grace,
               "Grace period: chunks of a chunkserver that is down for longer are copied elsewhere");
  options.Time(
      "disk-timeout", &settings.server.disk_timeout,
      "Time after which a chunkserver's disk counts as hung if it has not finished a read or write (0: never)");
  options.Rate("copy-rate", &settings.server.copy_rate,
               "Maximum rate of each repair copy; a chunkserver receives at most twice that (0: no limit; auto: "
               "repairs use what clients leave of the disks)");
  options.Time("policy-every", &settings.server.policy_every,
               "Time between two searches for chunks that are not stored as their policy says");
  options.Time("narrow-after", &settings.server.narrow_after,
               "Time for which a machine may be down before chunks are recoded for fewer machines");
  options.Time("keep-unknown", &settings.server.keep_unknown,
               "Time after which unknown replicas are deleted (0: never)");
  options.Time(
      "cluster-backup-every", &settings.cluster_backup_every,
      "Time between two backups of the metadata to chunkservers (0: none are made, and the last one is deleted)");
  options.Text("backup", &settings.server.backup_dir,
               "Directory, best on another machine, to which the metadata is backed up regularly, too (default: none)",
               "DIR");
  options.Time("backup-every", &settings.server.backup_every, "With --backup: time between two backups");
  options.Number("backup-keep", &settings.server.backup_keep, "With --backup: how many of these backups are kept", 1);
  options.Flag("backup-incremental", &settings.server.backup_incremental,
               "With --backup: copy only what is new; each backup is then a directory, not a file");
  options.Rate("scrub-rate", &settings.server.scrub_rate,
               "Rate at which the metadata is read and verified in the background (0: never)");
  options.Number(
      "threads", &settings.threads,
      "Threads for requests: one for the namespace, the others for sockets and encryption (0: by the processors)", 0,
      64);
  options.Size("cache", &settings.server.cache_bytes, "Size of the metadata cache in memory");
  options.Size(
      "reserved", &settings.server.reserved_bytes,
      "The file system becomes read-only when the disk of --data has less free space than this (at most an eighth of the disk)");
  options.List(
      "join", &settings.join,
      "With an empty --data: become a standby of the metaservers at these addresses, and never create a file system",
      "HOST[:PORT]");
  options.Flag("wait-to-join", &settings.wait_to_join,
               "With --join: do not fail while the cluster has no standbys, but wait until it has");
  options.List(
      "meta", &settings.meta,
      "Addresses of the cluster's metaservers, besides those in the key file: with an empty --data it joins them",
      "HOST[:PORT]");
  options.Text(
      "advertise", &settings.advertise,
      "Address at which everybody finds this metaserver, when it becomes one of several (default: found out then)",
      "HOST[:PORT]");
  options.Text("etcd-data", &settings.server.etcd_dir, "With standbys: the directory that shoal-etcd has as --data",
               "DIR");
  options.Size(
      "standby-log", &settings.server.standby_log_bytes,
      "With standbys: changes kept, in memory and on the disk, for one that was away. Beyond them it copies all metadata");
  options.Text("cluster", &settings.server.cluster_uuid, "UUID of a new cluster (default: random)", "UUID");
}

Status CheckStandby(Settings& settings, const Options& options) {
  MetaServerOptions& server = settings.server;
  server.etcd_dir = AbsolutePath(server.etcd_dir);
  if (options.Given("name")) server.member_name = server.name;
  if (server.standby_log_bytes < (64 << 10))
    return Fail(ErrorCode::kInvalidArgument, "--standby-log must be at least 64KiB");
  for (const std::string& text : settings.join) {
    TRY_ASSIGN(server.join.emplace_back(), ParseAddressOption("--join", text, kMetaPort));
  }
  for (const std::string& text : settings.meta) {
    TRY_ASSIGN(server.meta.emplace_back(), ParseAddressOption("--meta", text, kMetaPort));
  }
  if (settings.wait_to_join && settings.daemon)
    return Fail(ErrorCode::kInvalidArgument, "--wait-to-join does not work with --daemon");
  if (settings.advertise.empty()) return {};
  TRY_ASSIGN(server.advertise, ParseAddressOption("--advertise", settings.advertise, 0));
  if (!IsEveryAddress(server.advertise->host)) return {};
  return Fail(ErrorCode::kInvalidArgument,
              "--advertise " + settings.advertise + " names no machine: give an address of this one");
}

// Those that decide how the cluster behaves, and not how one machine does.
std::map<std::string, std::string> ClusterSettings(const Settings& settings) {
  const MetaServerOptions& server = settings.server;
  return {{"min-copies", std::to_string(server.min_copies)},
          {"sync", settings.sync},
          {"sync-interval", FormatDuration(server.sync_interval)},
          {"session-timeout", FormatDuration(server.session_timeout)},
          {"grace", FormatDuration(server.rereplication_grace)},
          {"disk-timeout", FormatDuration(server.disk_timeout)},
          {"copy-rate", server.copy_rate ? FormatSize(*server.copy_rate) + "/s" : "auto"},
          {"policy-every", FormatDuration(server.policy_every)},
          {"narrow-after", FormatDuration(server.narrow_after)},
          {"keep-unknown", FormatDuration(server.keep_unknown)},
          {"cluster-backup-every", FormatDuration(settings.cluster_backup_every)},
          {"backup", Printable(server.backup_dir)},
          {"backup-every", FormatDuration(server.backup_every)},
          {"backup-keep", std::to_string(server.backup_keep)},
          {"backup-incremental", server.backup_incremental ? "true" : "false"}};
}

Status Check(Settings& settings, const Options& options) {
  if (settings.server.data_dir.empty()) {
    return Fail(ErrorCode::kInvalidArgument,
                "--data DIR is missing: name the directory for the metadata, such as /var/lib/shoal/metaserver");
  }
  settings.MakeAbsolute();
  settings.server.data_dir = AbsolutePath(settings.server.data_dir);
  settings.data_directories = {settings.server.data_dir};
  settings.server.backup_dir = AbsolutePath(settings.server.backup_dir);
  if ((settings.server.backup_dir + "/").starts_with(settings.server.data_dir + "/")) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("--backup {} is in the directory of --data: a backup there would be lost with it, so name "
                            "another one",
                            settings.server.backup_dir));
  }
  if (settings.server.backup_every < 1s) return Fail(ErrorCode::kInvalidArgument, "--backup-every must be at least 1s");
  if (settings.cluster_backup_every != 0s && settings.cluster_backup_every < 1s)
    return Fail(ErrorCode::kInvalidArgument, "--cluster-backup-every must be 0, or at least 1s");
  settings.server.cluster_backup_every = settings.cluster_backup_every;
  for (const auto defaults = ClusterSettings({}); const auto& [name, value] : ClusterSettings(settings)) {
    if (value != defaults.at(name)) settings.server.shared_settings += fmt::format("{} = {}\n", name, value);
  }
  // On a small machine the way to another thread costs more than it saves.
  const uint32_t processors = UsableProcessors(), usual = processors < 8 ? 0 : std::min(processors / 4, 8u);
  settings.server.network_loops = settings.threads ? settings.threads - 1 : usual;
  // They mostly wait for the disk.
  settings.server.reader_threads = static_cast<int>(std::clamp(processors, 4u, 32u));
  settings.server.sync_always = settings.sync == "always";
  TRY_ASSIGN(settings.server.listen, ParseAddressOption("--listen", settings.listen, kMetaPort));
  return CheckStandby(settings, options);
}

// Wherever this machine is told of the cluster's metaservers: in the key file, and in the configurations beside it.
void AddKnownMetaservers(MetaServerOptions& server) {
  server.meta.insert(server.meta.begin(), server.key.meta.begin(), server.key.meta.end());
  for (const char* name : {"chunkserver.conf", "client.conf"}) {
    const std::string path = std::filesystem::path(server.key.file).replace_filename(name);
    const std::vector<IniEntry> entries = ReadIni(path).value_or(std::vector<IniEntry>());
    const auto named = std::ranges::find(entries, "key", &IniEntry::key);
    const std::string key = named == entries.end() ? kDefaultKey : FileNamedIn(path, named->value);
    if (std::error_code missing; !std::filesystem::equivalent(key, server.key.file, missing)) continue;
    for (const IniEntry& entry : entries) {
      if (entry.key != "meta") continue;
      for (const std::string& text : SplitList(entry.Plain())) {
        if (const Result<Address> address = Address::Parse(text, kMetaPort)) server.meta.push_back(*address);
      }
    }
  }
}

// The metaserver as RunServer sees it.
class Running : public RunningServer {
 public:
  explicit Running(MetaServerOptions options) : server_(std::move(options)) {}
  Status Start() override { return server_.Start(); }
  void Stop() override { server_.Stop(); }
  void OnFatal(std::function<void(const Error&)> callback) override { server_.OnFatal(std::move(callback)); }
  bool WasRemoved() const override { return server_.WasRemoved(); }
  uint16_t port() const override { return server_.port(); }
  void AddPages(HttpServer& http) override {
    shoal::AddPages(
        http,
        {.top = [this](const auto& request) { return server_.Ask<pb::TopResponse>(pb::TOP, request); },
         .events = [this](const auto& request) { return server_.Ask<pb::EventsResponse>(pb::EVENTS, request); },
         .servers =
             [this](const auto& request) { return server_.Ask<pb::ListServersResponse>(pb::LIST_SERVERS, request); },
         .clients =
             [this](const auto& request) { return server_.Ask<pb::ListClientsResponse>(pb::LIST_CLIENTS, request); }});
  }
  Metrics& metrics() override { return server_.metrics(); }
  Status Health() const override { return server_.Health(); }
  Status Readiness() const override { return server_.Readiness(); }
  void AwaitLoops() const override { server_.AwaitLoop(); }
  std::string StatusMembers() const override {
    return fmt::format("\"cluster\": {}", JsonQuote(server_.cluster_uuid()));
  }

 private:
  MetaServer server_;
};

}  // namespace

int Main(int argc, char** argv) {
  Settings settings;
  settings.program = "shoal-metaserver";
  settings.server.scrub_rate = 4ull << 20;
  settings.server.etcd_dir = meta::standby::kEtcdDirectory;
  settings.listen = fmt::format("127.0.0.1:{}", kMetaPort);
  Options options(settings.program, "Serves the metadata of a Shoal cluster and manages its chunks.",
                  "SHOAL_METASERVER_");
  Declare(options, settings);
  auto start = PrepareServer(
      settings, options, argc, argv, [&] { return Check(settings, options); },
      [](const ClusterKey& key) { return key.meta.empty() ? kMetaPort : key.meta.front().port; });
  if (!start) return start.error();
  settings.server.listen = start->listen;
  settings.server.key = start->key;
  settings.server.guarded = true;
  std::string& mark_dir = settings.server.mark_dir;
  mark_dir = mark_dir.empty() ? meta::UsualMarkDirectory(start->key.file) : AbsolutePath(mark_dir);
  AddKnownMetaservers(settings.server);
  if (settings.wait_to_join && !settings.join.empty()) {
    std::signal(SIGHUP, SIG_IGN);  // there is no log to reopen yet
    meta::WaitInReserve(settings.server, [&settings](const std::string& why) {
      fmt::print(stderr, "{}: waiting to become a standby: {}\n", settings.program, why);
      TellServiceManager("READY=1");  // the chunkserver's unit comes after this one
    });
  }
  return RunServer(settings, [&settings] { return std::make_unique<Running>(settings.server); });
}

}  // namespace shoal

int main(int argc, char** argv) { return shoal::Main(argc, argv); }
