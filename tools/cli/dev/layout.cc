#include "tools/cli/dev/layout.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <random>
#include <regex>
#include <sstream>
#include <thread>

#include "common/os/files.h"
#include "common/report/values.h"
#include "common/rpc/rpc.h"
#include "tools/cli/dev/process.h"

namespace shoal::cli::dev {
namespace {

namespace fs = std::filesystem;
using Json = nlohmann::ordered_json;

constexpr const char* kSchema = "shoal.dev/1";

Json ToJson(const Server& s) {
  Json json{{"name", s.name}, {"port", s.port}, {"http_port", s.http_port}, {"capacity_bytes", s.capacity}};
  PutName(json, "rack", s.rack);
  json["disks"] = s.disks;
  return json;
}

Server ServerFrom(const Json& j) {
  return {j.at("name"), j.at("port"), j.at("http_port"), j.at("capacity_bytes"), GetName(j, "rack"), j.at("disks")};
}

// Durable when it returns, like all that a cluster's directory holds: after a power cut the servers' data is there, and
// is of no use without these files.
Status WriteFile(const std::string& path, const std::string& text) {
  const size_t slash = path.rfind('/');
  Status written = ReplaceFile(RealFiles(), path.substr(0, slash), path.substr(slash + 1), text);
  return written ? written
                 : Fail(written.error().code, fmt::format("can't write {}: {}", path, written.error().message));
}

// A configuration that is there stays: it may have been edited.
Status WriteNew(const std::string& path, const std::string& text) {
  return access(path.c_str(), F_OK) == 0 ? Status{} : WriteFile(path, text);
}

Status MakeKey(const std::string& dir, const std::string& path) {
  const std::string fresh = path + ".new";
  unlink(fresh.c_str());
  auto key = ClusterKey::Create(fresh);
  if (!key) return Fail(key.error());
  TRY(RealFiles().Rename(fresh, path));
  return RealFiles().SyncDirectory(dir);
}

std::string MetaserverConfig(const Layout& l, const Server& s) {
  std::string text = fmt::format(
      "# {7} metaserver of the cluster in {0}; written by 'shoal dev start'.\n"
      "data = {0}/{8}\nlisten = {1}\nhttp = 127.0.0.1:{2}\nkey = {3}\nlog-file = {4}\npid-file = {5}\n"
      "replicas = {6}\n# a developer does not want to wait ten minutes\ngrace = 10s\n",
      l.dir, s.address(), s.http_port, l.KeyPath(), l.LogPath(s.name), l.PidPath(s.name), l.replicas,
      l.standbys.empty() ? "The" : "A", s.name);
  if (!l.standbys.empty()) text += fmt::format("name = {}\netcd-data = {}/{}\n", s.name, l.dir, Layout::EtcdOf(s).name);
  return text;
}

std::string MetaList(const Layout& l) { return fmt::format("{}", fmt::join(l.Client().meta, ", ")); }

std::string ChunkserverConfig(const Layout& l, const Server& s) {
  std::string text = fmt::format(
      "# A chunkserver of the cluster in {0}; written by 'shoal dev start'.\n"
      "name = {1}\nmeta = {2}\nlisten = {3}\nhttp = 127.0.0.1:{4}\nkey = {5}\nlog-file = {6}\npid-file = {7}\n"
      "# each server stands for a machine\nhost = {1}\n",
      l.dir, s.name, MetaList(l), s.address(), s.http_port, l.KeyPath(), l.LogPath(s.name), l.PidPath(s.name));
  for (const std::string& directory : l.DataDirectories(s)) text += "data = " + directory + "\n";
  if (!s.rack.empty()) text += "rack = " + s.rack + "\n";
  if (s.capacity) text += fmt::format("capacity = {}\n", s.capacity / s.disks);
  return text;
}

bool PortIsFree(uint16_t port) {
  const Descriptor probe(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const sockaddr_in at{.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
  return bind(probe.get(), reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0;
}

}  // namespace

Result<Layout> Layout::Load(const std::string& dir) {
  std::string path = dir + "/dev.json";
  std::ifstream in(path);
  if (!in) {
    if (errno != ENOENT) return Fail(ErrnoError(errno, "can't read " + path));
    if (access(WipeMark(dir).c_str(), F_OK) == 0)
      return Fail(ErrorCode::kStale, fmt::format("the cluster in {} was being deleted, and parts of it are left", dir));
    return Fail(ErrorCode::kNotFound, fmt::format("there is no cluster in {}", dir));
  }
  std::stringstream text;
  text << in.rdbuf();
  try {
    Json json = Json::parse(text.str());
    if (json.at("schema") != kSchema)
      return Fail(ErrorCode::kNotSupported, path + " was written by another version of Shoal");
    Layout layout{
        dir, json.at("replicas"), json.at("capacity_bytes"), GetName(json, "mount"), ServerFrom(json.at("metaserver")),
        {}};
    for (const Json& server : json.at("chunkservers")) layout.chunkservers.push_back(ServerFrom(server));
    for (const Json& server : json.value("standbys", Json::array())) layout.standbys.push_back(ServerFrom(server));
    if (json.contains("s3")) layout.gateway = ServerFrom(json["s3"]);
    return layout;
  } catch (const Json::exception& e) {
    return Fail(ErrorCode::kCorrupt, fmt::format("{} is damaged: {}", path, e.what()));
  }
}

Status Layout::Save() const {
  for (const char* part : {"/run", "/log", "/etc", "/metaserver"}) {
    TRY(MakeDirectories(RealFiles(), dir + part));
  }
  // What is mounted must not be looked at: it may be dead, or wait for the metaserver that is to be started here.
  std::error_code error;
  if (!mount.empty() && !IsMounted(mount) && fs::symlink_status(mount, error).type() == fs::file_type::not_found) {
    TRY(MakeDirectories(RealFiles(), mount));
  }
  // First, so that a start that is interrupted anywhere below goes on the next time.
  Json list = Json::array();
  for (const Server& server : chunkservers) list.push_back(ToJson(server));
  Json json{{"schema", kSchema}, {"replicas", replicas}, {"capacity_bytes", capacity}};
  PutName(json, "mount", mount);
  json.update({{"metaserver", ToJson(metaserver)}, {"chunkservers", std::move(list)}});
  for (const Server& server : standbys) json["standbys"].push_back(ToJson(server));
  if (has_gateway()) json["s3"] = ToJson(gateway);
  TRY(WriteFile(dir + "/dev.json", json.dump(2) + "\n"));
  if (!fs::exists(KeyPath())) {
    TRY(MakeKey(dir, KeyPath()));
  }
  for (const Server& server : Metaservers()) {
    TRY(WriteNew(ConfigPath(server.name), MetaserverConfig(*this, server)));
  }
  for (const Server& server : chunkservers) {
    for (const std::string& directory : DataDirectories(server)) {
      TRY(MakeDirectories(RealFiles(), directory));
    }
    TRY(WriteNew(ConfigPath(server.name), ChunkserverConfig(*this, server)));
  }
  return WriteNew(ClientConfigPath(),
                  fmt::format("# A client configuration: shoal status --config {}\nmeta = {}\nkey = {}\n",
                              ClientConfigPath(), MetaList(*this), KeyPath()));
}

Status Layout::ReplacePort(uint16_t port) {
  TRY_ASSIGN(const Server fresh, NewServer(""));
  const uint16_t free = fresh.port;
  std::vector<std::string> files{ClientConfigPath()};
  for (const Server& server : Servers()) {
    if (server.port != 0) files.push_back(ConfigPath(server.name));
  }
  const std::regex address(fmt::format("127\\.0\\.0\\.1:{}\\b", port));
  for (const std::string& path : files) {
    std::ifstream in(path);
    const std::string text{std::istreambuf_iterator<char>(in), {}};
    if (in.fail()) return Fail(ErrorCode::kIo, "can't read " + path);
    const std::string changed = std::regex_replace(text, address, fmt::format("127.0.0.1:{}", free));
    if (changed != text) {
      TRY(WriteFile(path, changed));
    }
  }
  auto replace = [&](Server& server) {
    for (uint16_t* its : {&server.port, &server.http_port}) *its = *its == port ? free : *its;
  };
  replace(metaserver);
  replace(gateway);
  std::ranges::for_each(standbys, replace);
  std::ranges::for_each(chunkservers, replace);
  return Save();
}

ClientSettings Layout::Client() const {
  ClientSettings settings;
  for (const Server& server : Metaservers()) settings.meta.push_back(server.address());
  settings.key = KeyPath();
  return settings;
}

std::vector<std::string> Layout::DataDirectories(const Server& server) const {
  if (server == gateway) return {};
  std::string base = dir + "/" + server.name;
  if (server.disks == 1) return {base};
  std::vector<std::string> directories;
  for (uint32_t i = 1; i <= server.disks; ++i) directories.push_back(fmt::format("{}/disk-{}", base, i));
  return directories;
}

std::vector<Server> Layout::Metaservers() const {
  std::vector<Server> all{metaserver};
  all.insert(all.end(), standbys.begin(), standbys.end());
  return all;
}

Server Layout::EtcdOf(const Server& metaserver) { return {"etcd" + metaserver.name.substr(metaserver.kind().size())}; }

std::vector<Server> Layout::Servers() const {
  std::vector<Server> all = Metaservers();
  if (!standbys.empty()) {
    std::vector<Server> etcds;
    std::ranges::transform(all, std::back_inserter(etcds), EtcdOf);
    all.insert(all.begin(), etcds.begin(), etcds.end());
  }
  all.insert(all.end(), chunkservers.begin(), chunkservers.end());
  return all;
}

std::vector<Server> Layout::Daemons() const {
  std::vector<Server> all = Servers();
  if (has_gateway()) all.push_back(gateway);
  return all;
}

bool IsOurs(const std::string& entry) {
  for (const char* known : {"run", "log", "etc", "metaserver", "etcd", "mnt", "shoal.conf", "shoal.conf.new",
                            "cluster.key", "cluster.key.new", "dev.json", "dev.json.new", "dev.json.wiped"}) {
    if (entry == known) return true;
  }
  return entry.starts_with("chunkserver-") || entry.starts_with("metaserver-") || entry.starts_with("etcd-");
}

Result<Server> Layout::NewServer(std::string name, uint64_t server_capacity) const {
  std::vector<uint16_t> taken;
  for (const Server& server : Daemons()) taken.insert(taken.end(), {server.port, server.http_port});
  std::random_device device;
  std::uniform_int_distribution<int> any(10000, 31999);  // outgoing connections take 32768 and up
  Server server{.name = std::move(name), .capacity = server_capacity};
  for (int attempt = 0; attempt < 2000; ++attempt) {
    auto port = static_cast<uint16_t>(any(device));
    if (std::ranges::find(taken, port) != taken.end() || port == server.port || !PortIsFree(port)) continue;
    (server.port == 0 ? server.port : server.http_port) = port;
    if (server.http_port != 0) return server;
  }
  return Fail(ErrorCode::kBusy, "no port between 10000 and 32000 is free on 127.0.0.1");
}

Result<Descriptor> LockCluster(const std::string& dir) {
  std::string path = dir + "/run/dev.lock";
  Descriptor lock(open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  if (!lock) return Fail(ErrnoError(errno, "can't create " + path));
  auto deadline = std::chrono::steady_clock::now() + 60s;
  while (flock(lock.get(), LOCK_EX | LOCK_NB) != 0) {
    if (std::chrono::steady_clock::now() > deadline)
      return Fail(ErrorCode::kBusy, "another 'shoal dev' command is working on " + dir);
    std::this_thread::sleep_for(50ms);
  }
  return lock;
}

}  // namespace shoal::cli::dev
