// linear: several mounts do random things to the same names and files at the same time; whatever each of them saw must
// be explained by some order in which it happened (linearizability). Meanwhile mounts are frozen and killed, and the
// metaserver is killed; or, with three, a standby takes over every ten seconds.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <barrier>
#include <cstdio>
#include <thread>

#include "tests/cluster/support/cluster.h"
#include "tests/cluster/support/standbys.h"
#include "tests/fault/historian.h"
#include "tests/fault/linear/objects.h"
#include "tests/support/seed.h"

namespace shoal::test {
namespace {

constexpr int kMounts = 3;  // and one more that is killed
constexpr int kCallersOfOne = 2;
constexpr int kObjects = 6;      // of one round
constexpr int kCallsOfOne = 50;  // of one caller in a round

constexpr int kFewestRounds = 5;  // they make 1,000 calls, however long their faults take

// What the command line says. A plain value.
struct LinearOptions {
  int seconds = 25;
  uint64_t seed = 0;  // 0: TestSeed
  bool faults = true;
  bool take_overs = false;
  bool snapshots = false;      // with a Historian
  bool without_drops = false;  // the mounts keep what they are asked to forget: then something must be found
} options;

class Linear : public testing::Test {
 protected:
  void SetUp() override {
    if (options.seed == 0) options.seed = TestSeed();
    printf("linear: --seconds %d --seed %llu\n", options.seconds, static_cast<unsigned long long>(options.seed));
    fflush(stdout);
    random_.seed(options.seed);
    if (options.take_overs && !HasEtcd()) GTEST_SKIP() << "needs the package etcd-server";
    cluster_ = Cluster::Start({.mount = false, .metaservers = options.take_overs ? 3 : 1});
    ASSERT_NE(cluster_, nullptr);
    if (options.snapshots) {  // each waits for the session of a killed mount
      for (const std::string& name : cluster_->Metaservers()) cluster_->Configure(name, "session-timeout = 5s");
    }
    for (int i = 0; i <= kMounts; ++i) {
      mounts_.push_back(cluster_->dir() + "/m" + std::to_string(i));
      ASSERT_EQ(mkdir(mounts_.back().c_str(), 0755), 0);
      ASSERT_NO_FATAL_FAILURE(Mount(i));
    }
    ASSERT_EQ(mkdir((mounts_[0] + "/d").c_str(), 0755), 0);
  }
  void TearDown() override {
    for (const std::string& mount : mounts_) EXPECT_EQ(cluster_->Shoal({"umount", mount}).exit, 0);
  }
  void Mount(int i) {
    std::vector<std::string> command = {
        "/usr/bin/env",
        options.without_drops ? "LD_PRELOAD=" + Program("tests/libmutation.so") : "LD_PRELOAD=",
        options.without_drops ? "ASAN_OPTIONS=verify_asan_link_order=0" : "LD_PRELOAD=",
        "SHOAL_MUTATION=mount:drop",
        Program("shoal"),
        "mount",
        "-onosharecache",
        mounts_[static_cast<size_t>(i)],
        "--config",
        cluster_->config(),
        "--pid-file",
        PidFile(i)};
    Outcome mounted = RunProgram(command);
    ASSERT_EQ(mounted.exit, 0) << mounted.Text();
  }
  std::string PidFile(int i) const { return mounts_[static_cast<size_t>(i)] + ".pid"; }
  pid_t PidOf(int i) const { return static_cast<pid_t>(atoi(ReadFile(PidFile(i)).c_str())); }

  void Round(int number);
  void Disturb();
  void ForceTakeOver(const std::string& primary);

  std::mt19937_64 random_;
  std::unique_ptr<Cluster> cluster_;
  std::vector<std::string> mounts_;
  size_t calls_ = 0;
  bool found_ = false;  // a result that no order explains
  int froze_ = 0, killed_ = 0, restarted_ = 0;
  Clock::time_point next_take_over_ = Clock::now();
};

// The primary is killed, or frozen until its successor serves: then it wakes up with requests that it must not answer.
void Linear::ForceTakeOver(const std::string& primary) {
  next_take_over_ = Clock::now() + std::chrono::seconds(10);
  std::this_thread::sleep_for(Milliseconds(random_() % 60));
  ++restarted_ % 2 ? cluster_->Freeze(primary) : cluster_->Kill(primary);
  EXPECT_TRUE(Eventually([&] { return PrimaryOf(*cluster_) != primary; }));
  cluster_->Thaw(primary);
  cluster_->StartMissing();
}

// One fault in the middle of a round, healed before it ends.
void Linear::Disturb() {
  std::this_thread::sleep_for(Milliseconds(random_() % 60));
  switch (random_() % 4) {
    case 0: {  // shorter than the time after which a mount that does not answer is given up
      const pid_t pid = WorkerOf(PidOf(static_cast<int>(random_() % kMounts)));
      kill(pid, SIGSTOP);
      std::this_thread::sleep_for(Milliseconds(100 + random_() % 900));
      kill(pid, SIGCONT);
      ++froze_;
      break;
    }
    case 1: {
      const pid_t pid = PidOf(kMounts);
      kill(pid, SIGKILL);
      EXPECT_TRUE(Eventually([pid] { return kill(pid, 0) != 0; })) << "the killed mount's process does not go away";
      ++killed_;
      break;
    }
    case 2:
      if (options.take_overs) break;
      cluster_->Kill("metaserver");
      cluster_->StartMissing();
      ++restarted_;
      break;
    default: break;
  }
}

void Linear::Round(int number) {
  std::vector<std::unique_ptr<Object>> objects;
  for (int i = 0; i < kObjects; ++i) {
    const std::string name = "d/" + std::to_string(number) + "-" + std::to_string(i);
    objects.push_back(i % 2 ? NamePair(name) : SmallFile(mounts_[random_() % kMounts], name, i % 4 == 0));
  }
  const std::string primary = options.take_overs && Clock::now() >= next_take_over_ ? PrimaryOf(*cluster_) : "";
  std::vector<std::thread> callers;
  constexpr int kCallers = (kMounts + 1) * kCallersOfOne;
  std::barrier begin(kCallers);
  for (int who = 0; who < kCallers; ++who) {
    callers.emplace_back([&, who, seed = random_()] {
      std::mt19937_64 random(seed);
      const size_t mount = static_cast<size_t>(who / kCallersOfOne);
      begin.arrive_and_wait();
      // A mount that was killed answers nothing more.
      for (int i = 0;
           i < kCallsOfOne && objects[random() % kObjects]->Do(mounts_[mount], who, mount == kMounts, random); ++i) {
      }
    });
  }
  const int killed = killed_;
  if (!primary.empty()) {
    ForceTakeOver(primary);
  } else if (options.faults) {
    Disturb();
  }
  for (std::thread& caller : callers) caller.join();
  for (const auto& object : objects) {
    calls_ += object->size();
    const std::string wrong = object->Check();
    found_ |= !wrong.empty();
    EXPECT_TRUE(wrong.empty() || options.without_drops) << wrong;
  }
  if (killed_ > killed) Mount(kMounts);
}

TEST_F(Linear, WhateverIsSeenHasAnOrder) {
  std::unique_ptr<Historian> historian;
  if (options.snapshots) {
    historian = std::make_unique<Historian>(*cluster_, mounts_[0], options.seed);
    historian->Start();
  }
  const auto end = Clock::now() + std::chrono::seconds(options.seconds);
  int rounds = 0;
  while ((Clock::now() < end || rounds < kFewestRounds) && !HasFailure() && !found_) Round(rounds++);
  printf("%d rounds, %zu calls; %d mounts frozen, %d killed, the metaserver lost %d times\n", rounds, calls_, froze_,
         killed_, restarted_);
  if (historian) {
    EXPECT_EQ(historian->Verify(), "");
    printf("%llu rounds of snapshots\n", static_cast<unsigned long long>(historian->progress()));
  }
  EXPECT_EQ(found_, options.without_drops) << "whether a result was found that no order explains";
  EXPECT_TRUE(found_ || calls_ > 1000) << "only " << calls_ << " calls were made";
}

}  // namespace
}  // namespace shoal::test

int main(int argc, char** argv) {
  using shoal::test::options;
  testing::InitGoogleTest(&argc, argv);
  for (int i = 1; i < argc; ++i) {
    const std::string flag = argv[i];
    if (flag == "--without-drops") {
      options.without_drops = true;
    } else if (flag == "--take-overs") {
      options.take_overs = true;
    } else if (flag == "--snapshots") {
      options.snapshots = true;
    } else if (flag == "--calm") {
      options.faults = false;
    } else if (flag == "--seconds" && i + 1 < argc) {
      options.seconds = atoi(argv[++i]);
    } else if (flag == "--seed" && i + 1 < argc) {
      options.seed = strtoull(argv[++i], nullptr, 10);
    } else {
      fprintf(stderr, "linear [--seconds N] [--seed N] [--calm] [--take-overs] [--snapshots] [--without-drops]\n");
      return 2;
    }
  }
  return RUN_ALL_TESTS();
}
