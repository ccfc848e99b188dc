#include "tests/cluster/support/lossy.h"

#include <gtest/gtest.h>
#include <signal.h>

namespace shoal::test {
namespace {

std::string Lossyfs() { return Program("tests/lossyfs"); }

}  // namespace

LossyDisks::LossyDisks(Cluster& cluster, const std::vector<std::string>& servers) : cluster_(cluster) {
  Outcome stopped = cluster_.Shoal({"dev", "stop", "--dir", cluster_.dir()});
  EXPECT_EQ(stopped.exit, 0) << stopped.Text();
  for (const std::string& server : servers) PutOn(server);
  cluster_.StartMissing();
}

LossyDisks::~LossyDisks() {
  Outcome stopped = cluster_.Shoal({"dev", "stop", "--dir", cluster_.dir()});
  EXPECT_EQ(stopped.exit, 0) << stopped.Text();
  for (auto& [server, process] : mounts_) {
    Outcome gone = Shell("umount '" + cluster_.dir() + "/" + server + "' || fusermount3 -u '" + cluster_.dir() + "/" +
                         server + "'");
    EXPECT_EQ(gone.exit, 0) << gone.Text();
    process->Wait(Milliseconds(10000));
  }
}

void LossyDisks::PutOn(const std::string& server) {
  std::string at = cluster_.dir() + "/" + server, before = cluster_.dir() + "/../before-" + server,
              socket = before + ".sock";
  Outcome moved = Shell("mv '" + at + "' '" + before + "' && mkdir '" + at + "'");
  ASSERT_EQ(moved.exit, 0) << moved.Text();
  mounts_[server] = Process::Start({Lossyfs(), at, socket});
  ASSERT_TRUE(Eventually([&] { return RunProgram({Lossyfs(), "do", socket, "sync"}).exit == 0; }));
  Outcome filled = Shell("cp -a '" + before + "/.' '" + at + "' && '" + Lossyfs() + "' do '" + socket + "' sync");
  ASSERT_EQ(filled.exit, 0) << filled.Text();
}

void LossyDisks::Hang(const std::string& server, bool hangs) { mounts_.at(server)->Signal(hangs ? SIGSTOP : SIGCONT); }

void LossyDisks::FailWrites(const std::string& server, int error) {
  const Outcome told = RunProgram(
      {Lossyfs(), "do", cluster_.dir() + "/../before-" + server + ".sock", "fail", "write", std::to_string(error)});
  ASSERT_EQ(told.exit, 0) << told.Text();
}

void LossyDisks::Cut(const std::vector<std::string>& servers, const std::string& how, uint64_t seed) {
  std::vector<pid_t> pids;
  for (const std::string& server : servers) pids.push_back(cluster_.Pid(server));
  for (pid_t pid : pids) ASSERT_GT(pid, 0);
  for (pid_t pid : pids) kill(pid, SIGKILL);
  for (size_t i = 0; i < servers.size(); ++i) {
    ASSERT_TRUE(Eventually([&] { return cluster_.Pid(servers[i]) != pids[i]; })) << servers[i] << " survived kill -9";
    const std::string socket = cluster_.dir() + "/../before-" + servers[i] + ".sock";
    Outcome cut = RunProgram({Lossyfs(), "do", socket, "cut", how, std::to_string(seed + i)});
    ASSERT_EQ(cut.exit, 0) << cut.Text();
    ASSERT_EQ(RunProgram({Lossyfs(), "do", socket, "remount"}).exit, 0);  // a server tells a cut from a kill by that
    printf("    %s: %s", servers[i].c_str(), cut.out.c_str());
  }
}

}  // namespace shoal::test
