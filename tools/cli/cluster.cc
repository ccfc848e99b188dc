#include "tools/cli/cluster.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "client/api/shared.h"
#include "common/base/printable.h"
#include "common/cluster/command_name.h"
#include "common/cluster/contact.h"
#include "common/daemon/server_main.h"
#include "common/rpc/resolver.h"
#include "tools/cli/dev/layout.h"
#include "tools/cli/key/rights.h"

namespace shoal::cli {

const std::vector<std::string>& MountKeys() {
  static const std::vector<std::string> keys = {"timeout", "options", "log-file", "log-level"};
  return keys;
}

bool KnownCluster::Learn(const std::string& uuid, const std::vector<Address>& addresses) {
  const std::lock_guard lock(mutex_);
  if (uuid.empty()) return true;
  if (uuid_.empty()) uuid_ = uuid;
  if (uuid_ != uuid) return false;
  for (const Address& address : addresses) {
    if (std::ranges::count(addresses_, address) == 0) addresses_.push_back(address);
  }
  return true;
}

std::string KnownCluster::uuid() const {
  const std::lock_guard lock(mutex_);
  return uuid_;
}

std::vector<Address> KnownCluster::addresses() const {
  const std::lock_guard lock(mutex_);
  return addresses_;
}

void ClientSettings::Declare(Options& options) {
  options.ConfigFile("/etc/shoal/client.conf");
  options.CommandLineOnly(false);
  options.List("meta", &meta, kMetaHelp, "HOST:PORT");
  options.Text("key", &key, "File with the cluster's secret key", "FILE");
  options.CommandLineOnly(true);
  for (const std::string& name : MountKeys()) options.KnownInFile(name);
  for (const char* name : {"notify", "notify-after"}) options.KnownInFile(name);  // of `shoal monitor`
}

void ClientSettings::TakeFromConfig(const Options& options, const std::vector<std::string>& mount_meta,
                                    const std::string& mount_key) {
  if (options.SourceOf("meta") != "--meta" && !mount_meta.empty()) meta = mount_meta;
  if (options.SourceOf("key") != "--key" && !mount_key.empty()) key = mount_key;
}

Result<std::vector<Address>> ClientSettings::Addresses() const {
  std::vector<Address> addresses;
  for (const std::string& text : meta) {
    TRY_ASSIGN(Address address, ParseAddressOption("--meta", text, kMetaPort));
    addresses.push_back(std::move(address));
  }
  if (!addresses.empty()) return addresses;
  auto known = ClusterKey::Load(key);  // what is wrong with it LoadKey tells
  if (known && !known->meta.empty()) return known->meta;
  return std::vector{Address{"127.0.0.1", kMetaPort}};
}

namespace {

// "shoal dev VERB --dir DIR" for a cluster that `shoal dev start` has made, and "" for any other.
std::string DevCommand(const ClientSettings& settings, const std::string& verb) {
  const std::string name = "/cluster.key";
  if (!settings.key.ends_with(name)) return "";
  const std::string dir = settings.key.substr(0, settings.key.size() - name.size());
  const auto layout = dev::Layout::Load(dir);
  const auto addresses = settings.Addresses();
  const bool asked = layout && addresses && addresses->front().ToString() == layout->metaserver.address();
  return asked ? "shoal dev " + verb + " --dir " + Quoted(dir) : "";
}

}  // namespace

void AwaitNamesIfNeeded(const std::vector<Address>& addresses) {
  if (std::ranges::all_of(addresses, IsHostName, &Address::host)) AwaitNames(addresses);
}

Failure NoAnswer(const Error& error, const ClientSettings& settings) {
  const std::string status = DevCommand(settings, "status");
  return Failure::Unreachable(error, "look into the metaserver's log" + (status.empty() ? "" : ", or run: " + status));
}

Failure NoContact(const Error& error, const ClientSettings& settings) {
  const bool absent = error.code == ErrorCode::kUnavailable || error.code == ErrorCode::kTimeout;
  const std::string start = absent ? DevCommand(settings, "start") : "";
  if (!start.empty()) return Failure::Unreachable(error, start);
  if (error.reason == ErrorReason::kNotPrimary) {
    return Failure::Unreachable({error.code, "no metaserver is serving: " + error.message},
                                "shoal meta standby status");
  }
  const bool refused = error.code == ErrorCode::kAuthFailed || error.code == ErrorCode::kAccessDenied;
  if (refused && settings.borrows()) return Failure::Unreachable(error, "run the command again");
  if (error.code == ErrorCode::kAccessDenied && settings.LoadMonitorKey() && !settings.LoadClusterKey())
    return Failure::Unreachable(error, "name another key: --key FILE");
  if (const auto key = ClusterKey::Load(settings.key); refused && key && !key->identity.empty())
    return Failure::Unreachable(error, "save the new key as " + Quoted(settings.key));
  const auto addresses = settings.Addresses();
  return Failure::Unreachable(error, NextAfter(error, addresses ? addresses->front() : Address{"127.0.0.1", kMetaPort},
                                               settings.key == kDefaultKey) +
                                         (absent && addresses && addresses->size() > 1
                                              ? "; to see whether a standby is left: shoal meta standby status"
                                              : ""));
}

std::expected<ClusterKey, Failure> ClientSettings::LoadKey() const {
  if (given_key) return *given_key;
  if (!lent_key) {
    return std::unexpected(Failure::Unreachable(
        {ErrorCode::kAccessDenied,
         fmt::format("cannot read the cluster key {}, and the mount lends none: {}", key, lent_key.error().message)},
        "run it as root, or install a client key: shoal key install < FILE"));
  }
  if (!borrows() && key == ClientSettings().key && access(key.c_str(), F_OK) != 0) {
    const Error unnamed{ErrorCode::kNotFound,
                        fmt::format("no cluster is configured on this machine: {} does not exist", key)};
    return std::unexpected(Failure::Unreachable(
        unnamed,
        "to join a cluster: ssh HOST cat /etc/shoal/cluster.key | shoal key install. For one that 'shoal dev start' made: export SHOAL_CONFIG=DIR/shoal.conf"));
  }
  auto loaded = ::shoal::LoadKey(borrows() ? *lent_key : key);
  if (loaded) return *loaded;
  return std::unexpected(Failure::Unreachable(
      loaded.error(),
      loaded.error().code == ErrorCode::kAccessDenied
          ? "run it as root, or install a client key: shoal key install < FILE. For your own files, name a path in a mount"
          : "name the cluster's key file: --key FILE, or key= in the file of --config"));
}

std::expected<ClusterKey, Failure> ClientSettings::LoadClusterKey() const {
  if (borrows()) {
    return std::unexpected(Failure::Unreachable(
        {ErrorCode::kAccessDenied, "cannot read the cluster key " + key + ", which this command needs"},
        "run it as root"));
  }
  auto loaded = LoadKey();
  if (!loaded || loaded->identity.empty()) return loaded;
  return std::unexpected(Failure::Of(
      {ErrorCode::kAccessDenied, fmt::format("{} is a client key, which does not allow that", Printable(key))},
      fmt::format("name the cluster's own key, on a machine that has it: --key {}", kDefaultKey)));
}

std::expected<ClusterKey, Failure> ClientSettings::LoadMonitorKey() const {
  auto loaded = LoadKey();
  const auto says_monitor = [](const auto& line) { return line.first == "rights" && line.second == kMonitorRights; };
  return loaded && std::ranges::any_of(loaded->about, says_monitor) ? loaded : LoadClusterKey();
}

std::expected<client::ClientOptions, Failure> ClientSettings::EngineOptions(const std::string& verb) const {
  auto addresses = Addresses();
  if (!addresses) return std::unexpected(Failure::Usage(addresses.error().message));
  client::ClientOptions options;
  options.meta = *addresses;
  AwaitNamesIfNeeded(options.meta);
  TRY_ASSIGN(options.key, LoadKey());
  options.name = CommandName(verb);
  options.cluster = known->uuid();
  return options;
}

std::expected<std::unique_ptr<Cluster>, Failure> Cluster::Connect(const ClientSettings& settings,
                                                                  const std::string& verb, bool session) {
  TRY_ASSIGN(client::ClientOptions options, settings.EngineOptions(verb));
  options.timeout = settings.patience;
  options.open_session = session;
  std::unique_ptr<Cluster> cluster(new Cluster());
  cluster->loop_.Start();
  cluster->engine_ = std::make_unique<client::Engine>(cluster->loop_, options, cluster->metrics_);
  Status status = cluster->Run(cluster->engine_->Start());
  if (!status) return std::unexpected(NoContact(status.error(), settings));
  cluster->loop_.Sync([&] { settings.known->Learn(cluster->engine_->cluster_uuid()); });
  return cluster;
}

Cluster::~Cluster() {
  Task<Status> stop = engine_->Stop(5s);  // also if it has not come to a session: it may be just about to
  (void)Run(std::move(stop));
  loop_.Sync([this] { engine_.reset(); });
  loop_.Stop();
}

client::Cred Cluster::Self() { return api_internal::MakeCred({}); }

std::expected<std::shared_ptr<api_internal::Shared>, Failure> ConnectLibrary(const ClientSettings& settings,
                                                                             const std::string& verb, bool read_ahead) {
  if (auto reached = Cluster::Connect(settings, verb, false); !reached) return Fail(reached.error());
  TRY_ASSIGN(client::ClientOptions options, settings.EngineOptions(verb));
  if (!read_ahead) options.read_ahead = 0;
  auto shared = api_internal::Shared::Connect(std::move(options), Cluster::Self());
  if (!shared) return Fail(NoContact(shared.error(), settings));
  return std::move(*shared);
}

}  // namespace shoal::cli
