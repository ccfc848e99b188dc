#include "tests/cluster/support/cluster.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <regex>
#include <sstream>

#include "tests/support/paths.h"

namespace shoal::test {

namespace fs = std::filesystem;
using nlohmann::json;

std::string Program(const std::string& name) {
  const char* folder = getenv("SHOAL_BIN");
  return (folder && *folder ? folder : BuildDir() + "/bin") + "/" + name;
}

std::vector<std::string> Cluster::StartCommand() const {
  std::vector<std::string> command{Program("shoal"), "dev", "start", "--dir", dir_};
  if (!options_.mount) command.push_back("--no-mount");
  return command;
}

std::unique_ptr<Cluster> Cluster::Start(const ClusterOptions& options) {
  std::unique_ptr<Cluster> cluster(new Cluster(options));
  cluster->dir_ = cluster->own_.path() + "/" + options.name;
  cluster->mount_ = cluster->dir_ + "/mnt";
  cluster->config_ = cluster->dir_ + "/shoal.conf";
  if (options.prepare) cluster->prepared_ = options.prepare(cluster->dir_);
  std::vector<std::string> command = cluster->StartCommand();
  command.insert(command.end(), {"--chunkservers", std::to_string(options.chunkservers), "--replicas",
                                 std::to_string(options.replicas)});
  if (options.metaservers > 1) command.insert(command.end(), {"--metaservers", std::to_string(options.metaservers)});
  if (!options.capacity.empty()) command.insert(command.end(), {"--capacity", options.capacity});
  Outcome outcome = RunProgram(command, Milliseconds(150000));
  if (outcome.exit != 0) {
    ADD_FAILURE() << "the cluster does not start: " << outcome.Text();
    return nullptr;
  }
  return cluster;
}

std::unique_ptr<Cluster> Cluster::Join(const std::string& mount, const std::string& config) {
  std::unique_ptr<Cluster> cluster(new Cluster({}));
  cluster->mount_ = mount;
  cluster->config_ = config;
  return cluster;
}

Cluster::~Cluster() {
  if (dir_.empty()) return;
  for (const std::string& name : Chunkservers()) Thaw(name);
  for (const std::string& name : Metaservers()) Thaw(name);
  Outcome stopped = Shoal({"dev", "stop", "--dir", dir_});
  EXPECT_EQ(stopped.exit, 0) << stopped.Text();
  if (stopped.exit != 0) Shoal({"dev", "stop", "--force", "--dir", dir_});
  static const std::regex crash(
      "CHECK failed|ERROR: AddressSanitizer|WARNING: ThreadSanitizer|runtime error:|LeakSanitizer|"
      "terminate called|assertion failed|stack smashing");
  std::error_code error;
  for (const auto& entry : fs::directory_iterator(dir_ + "/log", error)) {
    std::istringstream log(ReadFile(entry.path()));
    for (std::string line; std::getline(log, line);) {
      if (std::regex_search(line, crash)) {
        ADD_FAILURE() << entry.path() << ": " << line;
        break;
      }
    }
  }
}

Outcome Cluster::Shoal(std::vector<std::string> arguments, Milliseconds limit) const {
  arguments.insert(arguments.begin(), Program("shoal"));
  const bool makes_key = arguments[1] == "key" && (arguments[2] == "create" || arguments[2] == "install");
  const bool has_config = arguments[1] == "dev" || makes_key || arguments[1] == "umount" || arguments[1] == "version";
  if (!has_config) arguments.insert(arguments.end(), {"--config", config()});
  return RunProgram(arguments, limit);
}

json Cluster::Json(std::vector<std::string> arguments) const {
  arguments.push_back("--json");
  Outcome outcome = Shoal(arguments);
  json object = json::parse(outcome.out, nullptr, false);
  EXPECT_FALSE(object.is_discarded()) << outcome.Text();
  return object;
}

pid_t Cluster::Pid(const std::string& name) const {
  std::string path = dir_ + "/run/" + name + ".pid";
  int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return 0;
  bool dead = flock(fd, LOCK_SH | LOCK_NB) == 0;
  close(fd);
  return dead ? 0 : atoi(ReadFile(path).c_str());
}

pid_t WorkerOf(pid_t keeper) {
  return std::stoi(Shell("pgrep --newest --exact shoal --parent " + std::to_string(keeper)).out);
}

void Cluster::Kill(const std::string& name) {
  pid_t pid = Pid(name);
  ASSERT_GT(pid, 0) << name << " does not run";
  kill(pid, SIGKILL);
  ASSERT_TRUE(Eventually([&] { return Pid(name) != pid; })) << name << " survived kill -9";
  HoldPorts(name);
}

// Else the new cluster of another test may get them. The server can still listen there, as in held_port.h.
void Cluster::HoldPorts(const std::string& server) {
  const std::string text = ReadFile(dir_ + "/etc/" + server + ".conf");  // mounts and etcds have none
  const std::regex setting("(listen|http) = 127.0.0.1:([0-9]+)");
  for (std::sregex_iterator it(text.begin(), text.end(), setting), end; it != end; ++it) {
    const auto port = static_cast<uint16_t>(std::stoi((*it)[2].str()));
    Descriptor holder(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    setsockopt(holder.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    if (bind(holder.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0)
      held_ports_.try_emplace(port, std::move(holder));
  }
}

void Cluster::Freeze(const std::string& name) {
  pid_t pid = Pid(name);
  ASSERT_GT(pid, 0) << name << " does not run";
  FreezeProcess(name == "mount" ? WorkerOf(pid) : pid);
}

void FreezeProcess(pid_t pid) {
  ASSERT_EQ(kill(pid, SIGSTOP), 0);
  // The signal wakes one thread, and the others work on until that one has had its turn.
  const std::string state_file = "/proc/" + std::to_string(pid) + "/stat";
  ASSERT_TRUE(Eventually([&] { return ReadFile(state_file).contains(") T "); })) << pid << " does not stop";
}

void Cluster::Thaw(const std::string& name) {
  if (pid_t pid = Pid(name); pid > 0) kill(name == "mount" ? WorkerOf(pid) : pid, SIGCONT);
}

void Cluster::Configure(const std::string& server, const std::string& line) {
  const pid_t before = Pid(server);
  ASSERT_GT(before, 0);
  std::ofstream(dir_ + "/etc/" + server + ".conf", std::ios::app) << line << "\n";
  kill(before, SIGTERM);
  ASSERT_TRUE(Eventually([&] { return Pid(server) != before; })) << server << " does not stop";
  StartMissing();
}

void Cluster::StartMissing() {
  Outcome outcome = RunProgram(StartCommand(), Milliseconds(150000));
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
}

std::unique_ptr<Process> Cluster::BeginStartMissing() { return Process::Start(StartCommand()); }

void Cluster::Remount() {
  Outcome outcome = Shoal({"umount", mount()});
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
  if (!dir_.empty()) return StartMissing();
  outcome = Shoal({"mount", mount()});
  ASSERT_EQ(outcome.exit, 0) << outcome.Text();
}

std::vector<std::string> Cluster::Metaservers() const {
  std::vector<std::string> names{"metaserver"};
  for (int i = 2; i <= options_.metaservers; ++i) names.push_back("metaserver-" + std::to_string(i));
  return names;
}

std::vector<std::string> Cluster::Chunkservers() const {
  std::vector<std::string> names;
  for (int i = 1; fs::exists(dir_ + "/etc/chunkserver-" + std::to_string(i) + ".conf"); ++i) {
    names.push_back("chunkserver-" + std::to_string(i));
  }
  return names;
}

std::string Cluster::Http(const std::string& server, const std::string& page) const {
  std::smatch found;
  std::string text = ReadFile(dir_ + "/etc/" + server + ".conf");
  if (!std::regex_search(text, found, std::regex("http = 127.0.0.1:([0-9]+)"))) return {};
  int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(static_cast<uint16_t>(std::stoi(found[1])));
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  timeval limit{20, 0};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  std::string answer, request = "GET " + page + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
  char bytes[16384];
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
      send(fd, request.data(), request.size(), MSG_NOSIGNAL) > 0) {
    for (ssize_t n; (n = recv(fd, bytes, sizeof bytes, 0)) > 0;) answer.append(bytes, n);
  }
  close(fd);
  return answer;
}

double Cluster::Metric(const std::string& server, const std::string& metric, const std::string& labels) const {
  std::istringstream page(Http(server, "/metrics"));
  double sum = 0;
  for (std::string line; std::getline(page, line);) {
    if (!line.starts_with(metric) || line.size() <= metric.size()) continue;
    char after = line[metric.size()];
    if ((after != ' ' && after != '{') || line.find(labels) == line.npos) continue;
    sum += atof(line.c_str() + line.rfind(' '));
  }
  return sum;
}

std::string Cluster::Log(const std::string& name) const { return ReadFile(dir_ + "/log/" + name + ".log"); }

std::string Cluster::Shortage() const {
  json status = Json({"status"});
  if (!status.contains("chunks")) return "no status: " + status.dump();
  if (status["chunks_short"] == 0 && status["chunks_unavailable"] == 0 && status["chunks_lost"] == 0) return {};
  return status.dump();
}

std::string Cluster::Shortage(const std::string& path, size_t copies) const {
  json stat = Json({"stat", path});
  if (!stat.contains("chunks")) return "no answer: " + stat.dump();
  for (const json& chunk : stat["chunks"]) {
    size_t live = 0;
    for (const json& replica : chunk["replicas"]) live += replica["live"].get<bool>() ? 1 : 0;
    if (live < copies) return chunk.dump();
  }
  return {};
}

std::vector<std::string> Cluster::ReplicaFiles(const std::string& path) const {
  std::vector<std::string> files;
  json stat = Json({"stat", path});
  if (!stat.contains("chunks") || stat["chunks"].empty()) return files;
  const json& chunk = stat["chunks"][0];
  for (const json& replica : chunk["replicas"]) {
    std::error_code error;
    std::string folder = dir_ + "/" + replica["name"].get<std::string>();
    std::string instance;
    {
      char hex[32];
      snprintf(hex, sizeof hex, "%llx", static_cast<unsigned long long>(replica["instance"].get<uint64_t>()));
      instance = hex;
    }
    char chunk_hex[32];
    snprintf(chunk_hex, sizeof chunk_hex, "%llx", static_cast<unsigned long long>(chunk["chunk"].get<uint64_t>()));
    for (const auto& entry : fs::recursive_directory_iterator(folder, error)) {
      std::string name = entry.path().filename();
      size_t dot = name.find('.');
      if (dot == name.npos || !entry.is_regular_file()) continue;
      auto strip = [](std::string text) { return text.erase(0, std::min(text.find_first_not_of('0'), text.size())); };
      if (strip(name.substr(0, dot)) == chunk_hex && strip(name.substr(dot + 1)) == instance)
        files.push_back(entry.path());
    }
  }
  return files;
}

}  // namespace shoal::test
