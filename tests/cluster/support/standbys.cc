#include "tests/cluster/support/standbys.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <filesystem>
#include <regex>
#include <set>

namespace shoal::test {
namespace {

using nlohmann::json;

std::string ListenOf(const Cluster& cluster, const std::string& server) {
  std::smatch found;
  const std::string text = ReadFile(cluster.dir() + "/etc/" + server + ".conf");
  return std::regex_search(text, found, std::regex("listen = (.*)")) ? found[1].str() : "";
}

// Checks and backs up the data directory of each stopped metaserver. Returns the distinct results, as strings
// "TRANSACTION DIGEST".
std::set<std::string> Backups(const Cluster& cluster) {
  std::set<std::string> all;
  for (const std::string& name : cluster.Metaservers()) {
    const std::string data = cluster.dir() + "/" + name, file = cluster.dir() + "/log/backup";
    const Outcome checked = cluster.Shoal({"meta", "check", "--dir", data});
    EXPECT_EQ(checked.exit, 0) << name << ": " << checked.Text();
    const json backup = cluster.Json({"meta", "backup", file, "--dir", data});
    EXPECT_TRUE(backup.contains("digest")) << backup;
    all.insert(std::to_string(backup.value("transaction", uint64_t{0})) + " " + backup.value("digest", ""));
    unlink(file.c_str());
  }
  return all;
}

}  // namespace

bool HasEtcd() { return Shell("command -v etcd").exit == 0; }

std::string PrimaryOf(const Cluster& cluster) {
  json status;
  const auto serves = [&] { return (status = cluster.Json({"meta", "standby", "status"}))["primary"].is_string(); };
  EXPECT_TRUE(Eventually(serves)) << status;
  return status["primary"].is_string() ? status["primary"] : "";
}

std::vector<std::string> StandbysOf(const Cluster& cluster) {
  std::vector<std::string> names = cluster.Metaservers();
  std::erase(names, PrimaryOf(cluster));
  return names;
}

std::string EtcdOf(const std::string& metaserver) {
  return "etcd" + metaserver.substr(std::string("metaserver").size());
}

std::string EtcdLeaderOf(const Cluster& cluster) {
  constexpr const char* kLeads = R"(
import json, socket
etcd = socket.socket(socket.AF_UNIX)
etcd.connect(json.load(open("etcd.json"))["listen-client-urls"].removeprefix("unix://"))
etcd.sendall(b"POST /v3/maintenance/status HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
status = json.loads(etcd.makefile().read().partition("\n\n")[2])
assert status["leader"] == status["header"]["member_id"])";
  for (const std::string& name : cluster.Metaservers()) {
    const std::string directory = cluster.dir() + "/" + EtcdOf(name);
    if (RunProgram({"/usr/bin/python3", "-c", kLeads}, Milliseconds(10000), directory).exit == 0) return name;
  }
  return {};
}

Outcome StartMetaserver(const Cluster& cluster, const std::string& name, bool join, std::vector<std::string> before) {
  std::vector<std::string> command = before.empty() ? std::vector{Program("shoal-metaserver")} : std::move(before);
  command.insert(command.end(), {"--daemon", "--config", cluster.dir() + "/etc/" + name + ".conf"});
  if (!join) return RunProgram(command);
  for (const auto& entry : std::filesystem::directory_iterator(cluster.dir() + "/" + name))
    std::filesystem::remove_all(entry);
  for (const std::string& other : cluster.Metaservers()) {
    if (other != name) command.insert(command.end(), {"--join", ListenOf(cluster, other)});
  }
  return RunProgram(command);
}

void StopServer(const Cluster& cluster, const std::string& name) {
  const pid_t pid = cluster.Pid(name);
  ASSERT_GT(pid, 0) << name << " does not run";
  kill(pid, SIGTERM);
  ASSERT_TRUE(Eventually([&] { return cluster.Pid(name) != pid; })) << name << " does not end";
}

void ExpectEqualMetaservers(Cluster& cluster) {
  if (cluster.Pid("mount") > 0) {
    ASSERT_EQ(cluster.Shoal({"umount", cluster.mount()}).exit, 0);
  }
  for (const std::string& name : cluster.Chunkservers()) StopServer(cluster, name);
  // With the mount and the chunkservers gone, only work in progress still changes the metadata. Wait until the
  // transaction number has stood still for 1.5 s, and every metaserver has applied that transaction.
  double before = 0;
  auto since = Clock::now();
  const auto at_rest = [&] {
    const double txn = cluster.Json({"status"}).value("transaction", 0.0);
    if (std::exchange(before, txn) != txn) since = Clock::now();
    const auto has_it = [&](const std::string& name) {
      return cluster.Metric(name, "shoal_metaserver_applied_transaction") == txn;
    };
    return Clock::now() - since > Milliseconds(1500) && std::ranges::all_of(cluster.Metaservers(), has_it);
  };
  ASSERT_TRUE(Eventually(at_rest, Milliseconds(60000)));
  for (const std::string& name : cluster.Metaservers()) cluster.Freeze(name);
  for (const std::string& name : cluster.Metaservers()) cluster.Kill(name);
  const std::set<std::string> backups = Backups(cluster);
  EXPECT_EQ(backups.size(), 1u) << testing::PrintToString(backups);
  printf("all metaservers have transaction and digest %s\n", backups.begin()->c_str());
}

}  // namespace shoal::test
