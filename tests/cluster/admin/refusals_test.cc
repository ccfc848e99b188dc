// When a command is refused or reaches no server, it must say what is wrong and what to do next. These tests compare
// the complete messages.
#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <filesystem>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

constexpr const char* kGiveAddress =
    "start the metaserver (systemctl start shoal-metaserver), or give its address: "
    "--meta HOST:PORT";

class Refusals : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    ClusterOptions options;
    options.chunkservers = options.replicas = 1;
    options.mount = false;
    cluster_ = Cluster::Start(options).release();
  }
  static void TearDownTestSuite() { delete cluster_; }
  void SetUp() override {
    ASSERT_NE(cluster_, nullptr);
    const auto status = cluster_->Json({"dev", "status", "--dir", cluster_->dir()});
    meta_ = status["meta"];
    for (const auto& server : status["servers"]) {
      if (server["name"] == "chunkserver-1") chunkserver_ = server["address"];
    }
    key_ = cluster_->dir() + "/cluster.key";
    std::filesystem::create_directory(own_.path() + "/dir");
  }
  // Expects the status `exit`, and exactly "shoal VERB: MESSAGE" and the "next:" hint on stderr.
  static void Says(const Outcome& outcome, const std::string& verb, int exit, const std::string& message,
                   const std::string& next) {
    EXPECT_EQ(outcome.exit, exit) << verb;
    EXPECT_EQ(outcome.err, "shoal " + verb + ": " + message + "\n  next: " + next + "\n");
  }
  static Outcome Shoal(std::vector<std::string> words) {
    words.insert(words.begin(), Program("shoal"));
    return RunProgram(words, Milliseconds(30000 * kSlowness));
  }

  static Cluster* cluster_;
  TempDir own_;
  std::string meta_, chunkserver_, key_;
};
Cluster* Refusals::cluster_ = nullptr;

TEST_F(Refusals, TheKeyOfAnotherCluster) {
  const std::string other = own_.path() + "/other.key";
  ASSERT_EQ(Shoal({"key", "create", other}).exit, 0);
  const std::string wrong = "the server at " + meta_ + " has a different cluster key, so it belongs to another cluster";
  // The message must be the same for unencrypted connections (as on one machine) and encrypted ones (as between two).
  for (const char* line : {"", "plain = none\n"}) {
    ASSERT_EQ(Shell("printf '" + std::string(line) + "' >> " + other).exit, 0);
    for (const char* verb : {"status", "df"}) {
      Says(Shoal({verb, "--meta", meta_, "--key", other}), verb, 3, wrong,
           "use the key file of that cluster: --key FILE");
    }
    Says(Shoal({"ls", "shoal:/", "--meta", meta_, "--key", other}), "ls", 3, wrong,
         "use the key file of that cluster: --key FILE");
    Says(Shoal({"mount", meta_, own_.path() + "/dir", "--key", other}), "mount", 3, wrong,
         "use the key file of that cluster: --key FILE");
    const Outcome server =
        RunProgram({Program("shoal-chunkserver"), "--data", own_.path() + "/dir", "--meta", meta_, "--key", other,
                    "--listen", "127.0.0.1:0", "--http", "none", "--log-file", own_.path() + "/log"});
    EXPECT_EQ(server.exit, 1);
    EXPECT_EQ(
        server.err,
        "shoal-chunkserver: " + wrong +
            "; if that is your cluster's metaserver, install its key: ssh HOST cat /etc/shoal/cluster.key | shoal key "
            "install --replace\n");
  }
}

TEST_F(Refusals, AFileThatHoldsNoKey) {
  const std::string file = own_.path() + "/a.key", next = "name the cluster's key file: --key FILE";
  const auto expect = [&](const std::string& message) {
    Says(Shoal({"status", "--meta", meta_, "--key", file}), "status", 3, message,
         next + ", or key= in the file of --config");
    Says(Shoal({"mount", meta_, own_.path() + "/dir", "--key", file}), "mount", 1, message, next + " or -o key=FILE");
  };
  expect("the key file " + file +
         " does not exist: copy it from another machine of the cluster, or name it with --key. For a new cluster, "
         "create it: shoal key create " +
         file);
  ASSERT_EQ(Shell("head -c 40 " + key_ + " > " + file + " && chmod 600 " + file).exit, 0);
  expect("--key " + file + ": " + file +
         " is not a cluster key (64 hexadecimal digits): copy it again from another server of the cluster");
  ASSERT_EQ(Shell("cat " + key_ + " > " + file + " && chmod 644 " + file).exit, 0);
  expect("--key " + file + ": the cluster key " + file + " is readable by other users: run chmod 600 " + file);
}

TEST_F(Refusals, AnotherServersPort) {
  const std::string wrong = "what answers at " + chunkserver_ +
                            " (chunkserver-1) is a chunkserver, not the metaserver: check the port",
                    next = "give the metaserver's address: --meta HOST[:PORT]; its port is 7600 if no other was set";
  Says(Shoal({"status", "--meta", chunkserver_, "--key", key_}), "status", 3, wrong, next);
  Says(Shoal({"ls", "shoal:/", "--meta", chunkserver_, "--key", key_}), "ls", 3, wrong, next);
  Says(Shoal({"mount", chunkserver_, own_.path() + "/dir", "--key", key_}), "mount", 3, wrong, next);
}

TEST_F(Refusals, WordsInTheWrongPlace) {
  for (const std::string& source : {meta_, std::string("shoal:/")}) {
    Says(Shoal({"mount", source, "--key", key_}), "mount", 1,
         "DIR is missing: '" + source + "' says only what to mount", "shoal mount " + source + " DIR");
  }
  Says(Shoal({"status", "--meta", "http://" + meta_, "--key", key_}), "status", 2,
       "--meta 'http://" + meta_ + "': 'http://" + meta_ + "' is not HOST[:PORT]: leave out 'http://'",
       "shoal status --help");
  Says(Shoal({"stat", "/hello.txt", "--meta", meta_, "--key", key_}), "stat", 1,
       "/hello.txt: No such file or directory: did you mean shoal:/hello.txt?",
       "check the path: it is a local path under a mount, or shoal:/path with --meta HOST:PORT");
  const Outcome early = Shoal({"--verbose", "status"});
  EXPECT_EQ(early.exit, 2);
  EXPECT_EQ(early.err, "shoal: options come after the command: shoal COMMAND --verbose\n  next: shoal --help\n");
}

TEST_F(Refusals, AnAddressWithoutItsPort) {
  Says(Shoal({"status", "--meta", "10.0.0.1:", "--key", key_}), "status", 2,
       "--meta '10.0.0.1:': '10.0.0.1:' is not HOST[:PORT]: the port is missing", "shoal status --help");
  Says(Shoal({"mount", "10.0.0.1:x", own_.path() + "/dir", "--key", key_}), "mount", 2,
       "mount source '10.0.0.1:x': '10.0.0.1:x' is not HOST[:PORT]; write HOST[:PORT][,HOST...][:/subdir]",
       "shoal mount --help");
}

TEST_F(Refusals, NobodyThere) {
  Says(Shoal({"status", "--meta", "127.0.0.1:1", "--key", key_}), "status", 3,
       "cannot connect to 127.0.0.1:1: Connection refused", kGiveAddress);
  cluster_->Kill("metaserver");
  Says(cluster_->Shoal({"status"}), "status", 3, "cannot connect to " + meta_ + ": Connection refused",
       "shoal dev start --dir " + cluster_->dir());
  cluster_->StartMissing();
}

// Imitates a firewall that drops packets, using a listening socket whose backlog is full (see listen(2)). Commands must
// then time out with a clear message.
TEST_F(Refusals, ASilentPort) {
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof at;
  auto* any = reinterpret_cast<sockaddr*>(&at);
  const int listening = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
  ASSERT_TRUE(bind(listening, any, size) == 0 && listen(listening, 0) == 0 && getsockname(listening, any, &size) == 0);
  std::vector<int> queue;
  for (int i = 0; i < 4; ++i) {
    queue.push_back(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    (void)connect(queue.back(), any, size);
  }
  const std::string address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
  const auto start = [&](std::vector<std::string> words) {
    words.insert(words.end(), {"--meta", address, "--key", key_});
    words.insert(words.begin(), Program("shoal"));
    return Process::Start(words);
  };
  const auto status = start({"status"}), list = start({"ls", "shoal:/"});
  const std::string silent = "cannot connect to " + address + ": no answer in time";
  Says(status->Wait(Milliseconds(30000)), "status", 3, silent, kGiveAddress);
  Says(list->Wait(Milliseconds(30000)), "ls", 3,
       "no metaserver answers at " + address + " (" + silent +
           "); check that shoal-metaserver is running there, and that meta= has its address",
       kGiveAddress);
  for (int fd : queue) close(fd);
  close(listening);
}

}  // namespace
}  // namespace shoal::test
