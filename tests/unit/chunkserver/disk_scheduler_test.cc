// Tests how DiskScheduler shares a disk's time between clients, on a simulated disk with a simulated clock.
#include "chunkserver/disk/disk_scheduler.h"

#include <gtest/gtest.h>

#include <map>

#include "chunkserver/disk/unwritten.h"
#include "chunkserver/ops/head_load.h"

namespace shoal {
namespace {

constexpr Requester kLone{1, 1, 1}, kBusy{1, 1, 2};

// A simulated client with `jobs` concurrent request streams. Each stream sends its next request `pause` after its
// previous one has ended.
struct PlayedLoad {
  Requester who;
  int jobs = 1;
  Duration cost = 8ms, pause = 300us;
  DiskJob::Access access = DiskJob::Access::kRead;
  bool background = false;
  int done = 0;
  Duration longest{};  // the longest latency of a request so far
};

// A simulated disk behind a DiskScheduler. With a queue depth of one, it serves requests and syncs one at a time.
// Otherwise it serves all that the scheduler starts in parallel.
class PlayedDisk {
 public:
  explicit PlayedDisk(size_t depth) : turns_(depth, std::max<size_t>(2, depth)), serial_(depth == 1) {}

  PlayedLoad& Start(PlayedLoad load) {
    loads_.push_back(load);
    for (int i = 0; i < load.jobs; ++i) Send(loads_.size() - 1);
    return loads_.back();
  }
  // Resets each load's statistics, and advances the simulation by `time`.
  void Run(Duration time) {
    for (PlayedLoad& load : loads_) load.done = 0, load.longest = {};
    const DiskScheduler::Time end = now_ + time;
    while (!events_.empty() && events_.begin()->first <= end) {
      auto event = events_.extract(events_.begin());
      now_ = event.key();
      event.mapped()();
      StartJobs();
    }
    now_ = end;
    ran_ = time;
  }
  double ShareOf(const PlayedLoad& load) const { return load.done * load.cost / std::chrono::duration<double>(ran_); }
  DiskScheduler& turns() { return turns_; }

 private:
  void Send(size_t number) {
    const PlayedLoad& load = loads_[number];
    DiskJob job{load.who, load.access, load.background, ChunkId{number}};
    job.entered = now_;
    turns_.Enter(job, now_);
    turns_.Add(std::move(job), now_);
    StartJobs();
  }
  void StartJobs() {
    while (std::optional<DiskJob> next = turns_.Next(now_)) {
      free_at_ = (serial_ ? std::max(free_at_, now_) : now_) + loads_[next->chunk.value].cost;
      events_.emplace(free_at_, [this, job = std::move(*next)] { End(job); });
    }
  }
  void End(const DiskJob& job) {
    if (turns_.End(job, now_)) events_.emplace(*turns_.kept_until(), [] {});
    PlayedLoad& load = loads_[job.chunk.value];
    ++load.done;
    load.longest = std::max<Duration>(load.longest, now_ - job.entered);
    events_.emplace(now_ + load.pause, [this, number = job.chunk.value] { Send(number); });
  }

  DiskScheduler turns_;
  const bool serial_;
  DiskScheduler::Time now_{1h}, free_at_{};
  Duration ran_{};
  std::deque<PlayedLoad> loads_;
  std::multimap<DiskScheduler::Time, Callback> events_;
};

TEST(DiskSchedulerTest, ALoneReaderGetsHalfBesideManyLongJobs) {
  for (const Duration cost : {8ms, 15ms, 120ms}) {
    PlayedDisk disk(1);
    const PlayedLoad &busy = disk.Start({kBusy, 32, cost}), &lone = disk.Start({kLone});
    disk.Run(10s);
    EXPECT_NEAR(disk.ShareOf(lone), 0.5, 0.04);
    EXPECT_GT(disk.ShareOf(lone) + disk.ShareOf(busy), 0.96);
    EXPECT_LT(lone.longest, 100ms + cost);
  }
}

TEST(DiskSchedulerTest, SyncsCountForTheirClient) {
  for (const int jobs : {1, 32}) {
    PlayedDisk disk(1);
    const PlayedLoad& busy = disk.Start({kBusy, jobs, 90ms, 300us, DiskJob::Access::kSync});
    const PlayedLoad& lone = disk.Start({kLone});
    disk.Run(20s);
    EXPECT_NEAR(disk.ShareOf(lone), 0.5, 0.08) << jobs;
    EXPECT_GT(disk.ShareOf(lone) + disk.ShareOf(busy), 0.96) << jobs;
  }
}

TEST(DiskSchedulerTest, KeysShareFirstThenMachinesThenClients) {
  PlayedDisk disk(1);
  const PlayedLoad &key = disk.Start({{2, 1, 1}, 2}), &machine = disk.Start({{1, 2, 1}, 4});
  const PlayedLoad &mount = disk.Start({{1, 1, 1}, 8}), &other_mount = disk.Start({{1, 1, 2}, 64, 20ms});
  disk.Run(20s);
  EXPECT_NEAR(disk.ShareOf(key), 0.5, 0.02);
  EXPECT_NEAR(disk.ShareOf(machine), 0.25, 0.02);
  EXPECT_NEAR(disk.ShareOf(mount), 0.125, 0.02);
  EXPECT_NEAR(disk.ShareOf(other_mount), 0.125, 0.02);
}

TEST(DiskSchedulerTest, WhoWasIdleOrModestHasSavedUpNothing) {
  for (const Duration pause : {50ms, 500ms, 60'000ms}) {
    PlayedDisk disk(1);
    const PlayedLoad& busy = disk.Start({kBusy, 32});
    disk.Start({kLone, 1, 8ms, pause});
    disk.Run(20s + 300ms);
    disk.Start({kLone, 32});
    disk.Run(1s);
    EXPECT_GT(disk.ShareOf(busy), pause < 100ms ? 0.3 : 0.44);
  }
}

TEST(DiskSchedulerTest, AJobThatHungIsSoonForgiven) {
  PlayedDisk disk(1);
  PlayedLoad& caught = disk.Start({kLone, 2, 60s});
  disk.Start({kBusy, 32});
  caught.cost = 8ms;
  disk.Run(62s);
  disk.Run(2s);
  EXPECT_NEAR(disk.ShareOf(caught), 0.5, 0.05);
}

TEST(DiskSchedulerTest, TheDiskDoesNotWaitForASlowClient) {
  PlayedDisk disk(1);
  const PlayedLoad &busy = disk.Start({kBusy, 32}), &lone = disk.Start({kLone, 1, 8ms, 20ms});
  disk.Run(10s);
  EXPECT_GT(disk.ShareOf(lone) + disk.ShareOf(busy), 0.99);
  EXPECT_LE(lone.longest, 100ms);
}

TEST(DiskSchedulerTest, ManyLoneReadersKeepTheDiskBusy) {
  PlayedDisk disk(1);
  std::vector<PlayedLoad*> loads;
  for (uint64_t client = 1; client <= 10; ++client) loads.push_back(&disk.Start({{1, 1, client}, 1, 8ms, 2ms}));
  disk.Run(10s);
  for (const PlayedLoad* load : loads) EXPECT_NEAR(disk.ShareOf(*load), 0.1, 0.005);
}

TEST(DiskSchedulerTest, ADeepDiskStaysFullAndServesALoneReaderAtOnce) {
  PlayedDisk disk(64);
  const PlayedLoad &busy = disk.Start({kBusy, 256, 100ms}), &lone = disk.Start({kLone, 1, 10ms});
  const PlayedLoad& syncs = disk.Start({kBusy, 4, 100ms, 300us, DiskJob::Access::kSync});
  disk.Run(5s);
  EXPECT_GT(disk.ShareOf(lone), 0.9);
  EXPECT_GT(disk.ShareOf(busy), 62);
  EXPECT_GT(disk.ShareOf(syncs), 1.9);
}

TEST(DiskSchedulerTest, TwoBusyClientsHalveADeepDisk) {
  PlayedDisk disk(64);
  const PlayedLoad &large = disk.Start({kBusy, 512, 100ms}), &small = disk.Start({kLone, 512, 10ms});
  disk.Run(2s);
  EXPECT_NEAR(disk.ShareOf(large), 32, 3);
  EXPECT_NEAR(disk.ShareOf(small), 32, 3);
}

TEST(DiskSchedulerTest, AClientThatIsAloneNeverWaits) {
  PlayedDisk disk(8);
  const PlayedLoad& reads = disk.Start({kLone, 8, 100ms});
  const PlayedLoad& syncs = disk.Start({kLone, 8, 7ms, 300us, DiskJob::Access::kSync});
  disk.Run(1s);
  EXPECT_EQ(reads.longest, reads.cost);
  EXPECT_EQ(syncs.longest, syncs.cost);
  EXPECT_FALSE(disk.turns().kept_until());
}

TEST(DiskSchedulerTest, ABackgroundJobWaitsForAsManyJobsAsItFound) {
  PlayedDisk disk(1);
  disk.Start({kBusy, 31});
  const PlayedLoad& lone = disk.Start({kLone});
  const PlayedLoad& background = disk.Start({.who = {}, .background = true});
  disk.Run(10s);
  EXPECT_NEAR(disk.ShareOf(background), 1.0 / 33, 0.005);
  EXPECT_GT(disk.ShareOf(lone), 0.44);
}

TEST(DiskSchedulerTest, TheLongestListIsThatOfTheBusiestKey) {
  PlayedDisk disk(1);
  disk.Start({{2, 1, 1}, 10});
  EXPECT_TRUE(disk.turns().HasLongestList({2, 1, 1}));
  disk.Start({kLone, 3});
  disk.Start({kBusy, 8});
  disk.Start({kLone, 20, 8ms, 0ms, DiskJob::Access::kSync});
  EXPECT_TRUE(disk.turns().HasLongestList(kBusy));
  for (const Requester who : {Requester{2, 1, 1}, kLone, Requester{3, 1, 1}})
    EXPECT_FALSE(disk.turns().HasLongestList(who));
  EXPECT_TRUE(disk.turns().HasJobs(kLone));
  EXPECT_FALSE(disk.turns().HasJobs({1, 1, 3}));
}

TEST(DiskSchedulerTest, OnlyRecentReadsOfOtherClientsCount) {
  DiskScheduler turns(1, 2);
  const DiskScheduler::Time now{1h};
  const auto enter = [&](Requester who, DiskJob::Access access) {
    DiskJob job{who, access};
    turns.Enter(job, now);
  };
  enter(kBusy, DiskJob::Access::kRead);
  enter({}, DiskJob::Access::kRead);
  enter(kLone, DiskJob::Access::kExclusive);
  EXPECT_FALSE(turns.OthersRead(kBusy, now));
  for (const Requester who : {kLone, kBusy, kBusy}) enter(who, DiskJob::Access::kRead);
  EXPECT_TRUE(turns.OthersRead(kBusy, now));
  EXPECT_FALSE(turns.OthersRead(kBusy, now + 1s));
}

TEST(UnwrittenTest, AReplicaIsDueWhenItHasMuchOrIsTheOldestOfMany) {
  constexpr uint64_t kHalf = Unwritten::kPerReplica / 2, kFit = Unwritten::kPerDisk / kHalf;
  const auto name = [](uint64_t chunk) { return Unwritten::Name{ChunkId{chunk}, InstanceId{1}}; };
  Unwritten unwritten;
  EXPECT_FALSE(unwritten.Add(name(1), kHalf, 1));
  EXPECT_EQ(unwritten.Add(name(1), kHalf, 1), name(1));
  EXPECT_EQ(unwritten.Add(name(1), 1 << 20, 256), name(1)) << "scattered blocks cost a seek each";
  for (uint64_t chunk = 1; chunk <= kFit; ++chunk) EXPECT_FALSE(unwritten.Add(name(chunk), kHalf, 1));
  EXPECT_EQ(unwritten.Add(name(100), kHalf, 1), name(1));
}

TEST(HeadLoadTest, AboveTheLimitOnlyTheModestMayWrite) {
  HeadLoad load;
  load.Add(kBusy, HeadLoad::kLimit);
  EXPECT_FALSE(load.Refuses(kBusy));
  load.Add(kLone, 1);
  EXPECT_TRUE(load.Refuses(kBusy));
  EXPECT_FALSE(load.Refuses(kLone));
  load.Add(kBusy, HeadLoad::kLimit / 2);
  EXPECT_TRUE(load.Refuses(kLone));
  load.Add(kBusy, -HeadLoad::kLimit);
  EXPECT_FALSE(load.Refuses(kBusy));
}

}  // namespace
}  // namespace shoal
