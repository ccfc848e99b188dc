// Thousands of connections that are up to no good, on every port, while a mount is at work: it goes on, new clients are
// served, memory stays bounded, and no server is taken for dead.
#include <arpa/inet.h>
#include <fcntl.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <regex>
#include <set>

#include "common/proto/chunk.pb.h"
#include "common/rpc/tls_handshake.h"
#include "tests/cluster/support/load.h"
#include "tests/fuzz/wire.h"

namespace shoal::test {
namespace {

constexpr int kMany = 3000;
constexpr int kManyHttp = 1000;  // more than are served at once: /healthz waits for some to be closed
constexpr int kGreedy =
    100 / (kSlowness *
           kSlowness);  // connections that ask for much and read nothing; a sanitizer takes memory for each question
constexpr uint64_t kMaxGrowth = uint64_t{600} << 20;  // of a server's memory, over all tests
using fuzz::RequestFrame;
using fuzz::Wire;

uint64_t ResidentBytes(pid_t pid) {
  std::smatch found;
  std::string status = ReadFile("/proc/" + std::to_string(pid) + "/status");
  return std::regex_search(status, found, std::regex("VmHWM:\\s+([0-9]+) kB")) ? std::stoull(found[1]) << 10 : 0;
}

// Sockets that are opened, fed with a few bytes, and left alone; those that the server has closed are opened again.
class Crowd {
 public:
  Crowd(uint16_t port, std::string says, int size)
      : port_(port), says_(std::move(says)), fds_(static_cast<size_t>(size), -1) {}
  ~Crowd() {
    for (int fd : fds_) Close(fd);
  }
  // How many had to be opened.
  int Fill() {
    int opened = 0;
    for (int& fd : fds_) {
      char byte;
      ssize_t n = fd < 0 ? 0 : recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
      if (n > 0 || (n < 0 && errno == EAGAIN)) continue;
      Close(fd);
      fd = Open();
      ++opened;
    }
    return opened;
  }

 private:
  static void Close(int fd) {
    if (fd < 0) return;
    linger hard{1, 0};
    setsockopt(fd, SOL_SOCKET, SO_LINGER, &hard, sizeof hard);
    close(fd);
  }
  // Does not wait: some connections are never accepted.
  int Open() const {
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port_);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    (void)connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address);
    if (!says_.empty()) send(fd, says_.data(), says_.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    return fd;
  }

  uint16_t port_;
  std::string says_;
  std::vector<int> fds_;
};

// One cluster, whose mount copies files all the time.
class Overload : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    cluster_ = Cluster::Start().release();
    for (const std::string& server : AllServers()) (*before_)[server] = ResidentBytes(cluster_->Pid(server));
  }
  static void TearDownTestSuite() { delete cluster_; }
  void SetUp() override {
    ASSERT_NE(cluster_, nullptr);
    std::string directory = cluster_->Path(testing::UnitTest::GetInstance()->current_test_info()->name());
    std::filesystem::create_directories(directory);
    work_ = std::make_unique<Writer>(directory);
    work_->Start();
    ASSERT_TRUE(work_->Advance(5));
  }
  void TearDown() override {
    EXPECT_EQ(work_->Stop(), "");
    EXPECT_EQ(work_->Verify(), "");
    for (const std::string& server : AllServers()) {
      uint64_t now = ResidentBytes(cluster_->Pid(server));
      RecordProperty(server + "-MiB", static_cast<int>(now >> 20));
      printf("%s: at most %llu MiB\n", server.c_str(), static_cast<unsigned long long>(now >> 20));
      // A sanitizer keeps freed memory, and notes beside the rest.
      EXPECT_LT(now, (*before_)[server] + kMaxGrowth * kSlowness) << server;
    }
    EXPECT_EQ(cluster_->Log("metaserver").find("connection of chunkserver"), std::string::npos)
        << "a chunkserver lost its metaserver";
    std::string short_of;
    EXPECT_TRUE(Eventually([&] { return (short_of = cluster_->Shortage()).empty(); })) << short_of;
  }

  // Those that are in for it, and all.
  static std::vector<std::string> Servers() { return {"metaserver", "chunkserver-1"}; }
  static std::vector<std::string> AllServers() {
    return {"metaserver", "chunkserver-1", "chunkserver-2", "chunkserver-3"};
  }
  static uint16_t Port(const std::string& server, const std::string& option = "listen") {
    std::smatch found;
    std::string text = ReadFile(cluster_->dir() + "/etc/" + server + ".conf");
    bool there = std::regex_search(text, found, std::regex(option + " = 127.0.0.1:([0-9]+)"));
    return there ? static_cast<uint16_t>(std::stoi(found[1])) : 0;
  }
  static ClusterKey Key() { return *ClusterKey::Load(KeyFile()); }
  static std::string KeyFile() {
    std::smatch found;
    std::string text = ReadFile(cluster_->config());
    return std::regex_search(text, found, std::regex("key = (\\S+)")) ? found[1].str() : "";
  }
  // Connections that have proved the key, each after as many attempts as it takes.
  static std::vector<std::unique_ptr<Wire>> Proved(const std::string& server, int count) {
    std::vector<std::unique_ptr<Wire>> wires;
    while (static_cast<int>(wires.size()) < count) {
      auto wire = std::make_unique<Wire>(Port(server));
      if (wire->Prove(Key(), pb::ROLE_CLIENT)) wires.push_back(std::move(wire));
    }
    return wires;
  }
  // The work goes on, and who comes new is served.
  void ExpectService() {
    EXPECT_TRUE(work_->Advance(10)) << work_->Stop();
    Outcome status;
    for (int i = 0; i < kSlowness && (i == 0 || status.exit == 3); ++i) {  // a command tries for five seconds
      status = cluster_->Shoal({"status"}, Milliseconds(30000));
    }
    // 1: a write went on without a server that was too busy for a new connection. The copy is made later (TearDown).
    EXPECT_TRUE(status.exit == 0 || status.exit == 1) << status.Text();
  }
  void ExpectServiceBeside(const std::string& option, const std::string& says, int size = kMany) {
    std::vector<std::unique_ptr<Crowd>> crowds;
    for (const std::string& server : Servers())
      crowds.push_back(std::make_unique<Crowd>(Port(server, option), says, size));
    for (int i = 0; i < 3; ++i) {
      for (auto& crowd : crowds) crowd->Fill();
      ExpectService();
      for (const std::string& server : Servers())
        EXPECT_NE(cluster_->Http(server, "/healthz").find(" 200 "), std::string::npos) << server;
    }
  }

  static Cluster* cluster_;
  static std::map<std::string, uint64_t>* before_;
  std::unique_ptr<Writer> work_;
};
Cluster* Overload::cluster_ = nullptr;
std::map<std::string, uint64_t>* Overload::before_ = new std::map<std::string, uint64_t>;

TEST_F(Overload, SilentConnections) { ExpectServiceBeside("listen", ""); }

TEST_F(Overload, HalfAHello) {
  ExpectServiceBeside("listen", RequestFrame(1, pb::HELLO, 1000, std::string(200, 'x')).substr(0, 60));
}

// Whole hellos of encrypted connections, with the key of another cluster; and the first half of such.
TEST_F(Overload, EncryptedHellosOfStrangers) {
  const ClusterKey other = ClusterKey::Random();
  pb::PeerIdentity self;
  self.set_role(pb::ROLE_CLIENT);
  rpc_internal::TlsHandshake client(other, &self);
  ASSERT_TRUE(client.Take(""));
  const std::string hello = client.Output();
  ASSERT_GT(hello.size(), 200u);
  ExpectServiceBeside("listen", hello);
  ExpectServiceBeside("listen", hello.substr(0, 150), kMany / 4);
}

TEST_F(Overload, SilentHttp) { ExpectServiceBeside("http", "", kManyHttp); }

TEST_F(Overload, HalfAnHttpRequest) { ExpectServiceBeside("http", "GET /metrics HTTP/1.1\r\nHost: ", kManyHttp); }

TEST_F(Overload, ProvedAndIdle) {
  for (const std::string& server : Servers()) {
    auto idle = Proved(server, kMany);
    ExpectService();
  }
}

// Each says that 4 MiB follow, twice, and sends some of that.
TEST_F(Overload, HalfARequest) {
  std::string frame = RequestFrame(7, pb::WRITE_CHUNK, 60000, std::string(1 << 20, 'm'), std::string(4 << 20, 'p'));
  for (const std::string& server : Servers()) {
    auto half = Proved(server, kMany / 4);
    for (auto& wire : half) wire->Send(std::string_view(frame).substr(0, 40000));
    ExpectService();
  }
}

TEST_F(Overload, WhoDoesNotReadAnswers) {
  std::string path = cluster_->Path("read-me");
  ASSERT_NE(WritePattern(path, 4 << 20, 1), "");
  nlohmann::json chunk = cluster_->Json({"stat", path})["chunks"][0];
  pb::ReadChunkRequest read;
  read.set_chunk(chunk["chunk"].get<uint64_t>());
  read.set_version(chunk["version"].get<uint32_t>());
  read.set_length(1 << 20);
  for (const auto& replica : chunk["replicas"]) {
    if (replica["name"] == "chunkserver-1") read.set_instance(replica["instance"].get<uint64_t>());
  }
  ASSERT_NE(read.instance(), 0u);
  std::string asks;
  for (uint64_t i = 0; i < 200; ++i) asks += RequestFrame(10 + i, pb::READ_CHUNK, 60000, read.SerializeAsString());
  auto greedy = Proved("chunkserver-1", kGreedy);
  for (auto& wire : greedy) wire->Send(asks);
  ExpectService();
  std::string questions;
  for (uint64_t i = 0; i < 5000; ++i) questions += RequestFrame(10 + i, pb::CLUSTER_STATUS, 60000, "");
  auto curious = Proved("metaserver", kGreedy);
  for (auto& wire : curious) wire->Send(std::string_view(questions).substr(0, 30000));
  ExpectService();
}

// No descriptor is left for a while: nobody is served then that comes new, and everybody afterwards.
TEST_F(Overload, NoDescriptors) {
  pid_t pid = cluster_->Pid("chunkserver-1");
  rlimit before, few;
  ASSERT_EQ(prlimit(pid, RLIMIT_NOFILE, nullptr, &before), 0);
  std::set<rlim_t> open;
  for (const auto& fd : std::filesystem::directory_iterator("/proc/" + std::to_string(pid) + "/fd")) {
    open.insert(std::stoul(fd.path().filename()));
  }
  rlim_t limit = 0;  // three numbers below are free
  for (int free = 0; free < 3; ++limit) free += !open.contains(limit);
  few = {limit, before.rlim_max};
  ASSERT_EQ(prlimit(pid, RLIMIT_NOFILE, &few, nullptr), 0);
  {
    Crowd crowd(Port("chunkserver-1"), "", 50);
    crowd.Fill();
    EXPECT_TRUE(Eventually(
        [&] { return cluster_->Log("chunkserver-1").find("cannot accept a connection") != std::string::npos; }));
    ASSERT_EQ(prlimit(pid, RLIMIT_NOFILE, &before, nullptr), 0);
    auto proved = Proved("chunkserver-1", 1);
    EXPECT_EQ(proved.size(), 1u);
  }
  ExpectService();
}

}  // namespace
}  // namespace shoal::test
