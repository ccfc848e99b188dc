// Tests that hundreds or thousands of clients cost the metaserver's event loop only bounded work, and that their
// leases and sessions are cleaned up.
#include <random>
#include <thread>

#include "common/proto/areas.pb.h"
#include "common/proto/lease.pb.h"
#include "common/rpc/connection.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/slices.h"
#include "tests/support/eventually.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

// Counts the requests that the metaserver sends to clients per iteration (round) of its event loop.
struct Traffic {
  size_t in_this_round = 0, most_in_a_round = 0;
};

// A fake client connection that answers each request from the metaserver with success at once or, if frozen, when it is
// thawed.
class PlayedClient : public Connection {
 public:
  PlayedClient(EventLoop& loop, Traffic& traffic) : loop_(loop), traffic_(traffic) {}
  PendingReply Call(pb::Method method, const google::protobuf::MessageLite&, Payload, Duration) override {
    ++calls[method];
    if (traffic_.in_this_round++ == 0) loop_.impl().AtEndOfRound([&traffic = traffic_] { traffic.in_this_round = 0; });
    traffic_.most_in_a_round = std::max(traffic_.most_in_a_round, traffic_.in_this_round);
    const auto state = std::make_shared<rpc_internal::PendingState>();
    state->loop = &loop_;
    if (frozen_) unanswered_.push_back(state);
    else loop_.Post([state] { state->Finish(Reply()); });
    return PendingReply(state);
  }
  void Freeze() { frozen_ = true; }
  void Thaw() {
    frozen_ = false;
    for (const auto& state : std::exchange(unanswered_, {})) state->Finish(Reply());
  }

  void Flush() override {}
  void Close(const Error&) override {}
  bool closed() const override { return false; }
  void OnClose(std::move_only_function<void(const Error&, bool)>) override {}
  EventLoop& loop() override { return loop_; }
  RpcContext& context() override { std::abort(); }
  const std::string& peer() const override { return name_; }
  const std::string& peer_host() const override { return name_; }
  pb::Role peer_role() const override { return pb::ROLE_CLIENT; }
  const std::string& peer_name() const override { return name_; }
  size_t queued_bytes() const override { return 0; }
  SteadyTime last_received() const override { return {}; }

  uint64_t session = 0;
  std::map<pb::Method, int> calls;

 protected:
  void SendResponse(uint64_t, pb::Method, ErrorCode, const google::protobuf::MessageLite*, std::string_view, Payload,
                    TxnId, size_t) override {}

 private:
  EventLoop& loop_;
  Traffic& traffic_;
  const std::string name_ = "played";
  bool frozen_ = false;
  std::vector<std::shared_ptr<rpc_internal::PendingState>> unanswered_;
};

Task<std::vector<std::string>> RunTogether(Driver* driver, pb::Method method, std::vector<std::string> requests) {
  std::vector<std::string> answers(requests.size());
  std::vector<Result<TxnId>> done(requests.size());
  TaskGroup group(driver->loop());
  for (size_t i = 0; i < requests.size(); ++i) group.Spawn(driver->Run(method, requests[i], &answers[i]), &done[i]);
  co_await group.Join();
  for (const Result<TxnId>& one : done) EXPECT_TRUE(one) << ToString(one.error());
  co_return answers;
}

pb::OpenSessionRequest OpeningOf(size_t client, uint64_t session = 0) {
  pb::OpenSessionRequest request;
  request.set_session(session);
  request.set_client_uuid("played-" + std::to_string(client));
  request.set_leases(true);
  return request;
}

class CrowdsTest : public ::testing::Test {
 protected:
  CrowdsTest() { h_.options.session_timeout = 600s; }
  ~CrowdsTest() override {
    if (IsSkipped()) return;  // a skipped test has not started the metaserver
    h_.loop().Sync([this] {
      for (const auto& client : clients_) client->Thaw();
    });
    h_.Stop();
  }

  std::vector<std::string> Together(pb::Method method, std::vector<std::string> requests) {
    return RunOn(h_.loop(), RunTogether(&h_.parts().driver, method, std::move(requests)));
  }
  void Connect(size_t count) {
    std::vector<std::string> requests;
    for (size_t i = 0; i < count; ++i) requests.push_back(OpeningOf(i).SerializeAsString());
    for (const std::string& answer : Together(pb::OPEN_SESSION, std::move(requests))) {
      pb::OpenSessionResponse opened;
      ASSERT_TRUE(opened.ParseFromString(answer));
      clients_.push_back(std::make_shared<PlayedClient>(h_.loop(), traffic_));
      clients_.back()->session = opened.session();
    }
    h_.loop().Sync([this] {
      for (const auto& client : clients_) h_.parts().sessions.Find(SessionId(client->session))->connection = client;
      own_connection_ = std::make_shared<PlayedClient>(h_.loop(), traffic_);
      h_.parts().sessions.Find(SessionId(h_.session()))->connection = own_connection_;
    });
  }
  // Makes the clients with indices in [first, end) acquire a lease on `inode` concurrently.
  void Acquire(size_t first, size_t end, uint64_t inode, bool exclusive) {
    std::vector<std::string> requests;
    for (size_t i = first; i < end; ++i) {
      pb::AcquireLeaseRequest request;
      request.mutable_caller()->set_session(clients_[i]->session);
      request.set_inode(inode);
      request.set_exclusive(exclusive);
      requests.push_back(request.SerializeAsString());
    }
    Together(pb::ACQUIRE_LEASE, std::move(requests));
  }
  void Snapshot(uint64_t directory) {
    pb::CreateSnapshotRequest request;
    request.set_inode(directory);
    request.set_token(1);
    const auto taken = names_.Do<pb::CreateSnapshotResponse>(pb::CREATE_SNAPSHOT, request);
    ASSERT_TRUE(taken) << ToString(taken.error());
  }
  template <typename F>
  auto OnLoop(F read) {
    decltype(read()) value{};
    h_.loop().Sync([&] { value = read(); });
    return value;
  }
  uint64_t Steps() {
    return OnLoop([this] { return h_.parts().leases.steps(); });
  }
  size_t ClientsThatGot(pb::Method method) {
    const auto got = [method](const auto& client) { return client->calls.contains(method); };
    return OnLoop([&] { return static_cast<size_t>(std::ranges::count_if(clients_, got)); });
  }

  Traffic traffic_;
  std::vector<std::shared_ptr<PlayedClient>> clients_;
  std::shared_ptr<PlayedClient> own_connection_;  // answers for the session of the harness
  Harness h_;
  Names names_{h_};
};

TEST_F(CrowdsTest, LeasesOnOneInodeAndTheirRecallTakeLinearTime) {
  constexpr size_t kClients = 2000, kChanges = 100;
  h_.Start();
  const uint64_t file = names_.Create(kRoot, "file")->inode();
  Connect(kClients);
  Acquire(0, kClients, file, false);
  const uint64_t granted = Steps();
  EXPECT_LT(granted, 10 * kClients);

  pb::SetAttrRequest change;
  change.mutable_caller()->set_session(h_.session());
  change.set_inode(file);
  change.set_mode(0600);
  Together(pb::SET_ATTR, std::vector<std::string>(kChanges, change.SerializeAsString()));
  EXPECT_EQ(ClientsThatGot(pb::RECALL_LEASES), kClients);
  EXPECT_LT(Steps() - granted, 20 * kClients);
  EXPECT_LE(OnLoop([this] { return traffic_.most_in_a_round; }), 2 * kSessionsInSlice);
}

TEST_F(CrowdsTest, AChangeWaitsForTheLastHolderOrTheEndOfItsSession) {
  constexpr size_t kClients = 300;
  h_.Start();
  const uint64_t file = names_.Create(kRoot, "file")->inode();
  Connect(kClients);
  Acquire(0, kClients, file, false);
  h_.loop().Sync([this] {
    clients_[7]->Freeze();
    clients_[200]->Freeze();
  });
  std::atomic<bool> changed{false};
  std::jthread changing([&] { changed = names_.Chmod(file, 0600).has_value(); });
  const auto holders = [&] {
    pb::ListLeasesRequest request;
    request.set_inode(file);
    return h_.Call<pb::ListLeasesResponse>(pb::LIST_LEASES, request)->holders_size();
  };
  EXPECT_TRUE(test::Eventually([&] { return holders() == 2; }));
  h_.loop().Sync([this] { clients_[200]->Thaw(); });
  EXPECT_TRUE(test::Eventually([&] { return holders() == 1; }));
  EXPECT_FALSE(changed);
  h_.loop().Sync([this] { h_.parts().sessions.Evict(SessionId(clients_[7]->session), "for the test"); });
  changing.join();
  EXPECT_TRUE(changed);
}

TEST_F(CrowdsTest, ASnapshotAsksOnlyThoseWhoCanChangeItsDirectory) {
  constexpr size_t kClients = 500;
  h_.Start();
  const uint64_t area = names_.Mkdir(kRoot, "area")->inode();
  const uint64_t read = names_.Create(area, "read")->inode(), written = names_.Create(area, "written")->inode();
  const uint64_t elsewhere = names_.Create(kRoot, "elsewhere")->inode();
  Connect(kClients);
  Acquire(0, 1, written, true);
  Acquire(1, 2, elsewhere, true);
  Acquire(2, kClients, read, false);
  h_.loop().Sync([this] {
    for (size_t i = 1; i < kClients; ++i) clients_[i]->Freeze();
  });
  Snapshot(area);
  EXPECT_EQ(ClientsThatGot(pb::PAUSE_WRITES), 1u);
  EXPECT_GE(OnLoop([this] { return clients_[0]->calls[pb::PAUSE_WRITES]; }), 3) << "drain, hold, resume";
}

TEST_F(CrowdsTest, ASnapshotAsksOneThatBeginsToWriteMeanwhile) {
  h_.Start();
  const uint64_t area = names_.Mkdir(kRoot, "area")->inode();
  const uint64_t first = names_.Create(area, "first")->inode(), second = names_.Create(area, "second")->inode();
  const uint64_t elsewhere = names_.Create(kRoot, "elsewhere")->inode();
  Connect(4);
  Acquire(0, 1, first, true);
  Acquire(2, 3, elsewhere, true);
  h_.loop().Sync([this] { clients_[0]->Freeze(); });
  std::jthread taking([&] { Snapshot(area); });
  EXPECT_TRUE(test::Eventually([&] { return ClientsThatGot(pb::PAUSE_WRITES) == 1; }));
  Acquire(1, 2, second, true);
  Acquire(2, 3, area, true);
  h_.loop().Sync([this] { clients_[0]->Thaw(); });
  taking.join();
  for (size_t i = 0; i < 3; ++i) EXPECT_GT(OnLoop([&] { return clients_[i]->calls[pb::PAUSE_WRITES]; }), 0) << i;
  // With SHOAL_TEST_CAPS=1, a single snapshot attempt that a new writer spoils makes the metaserver ask all clients to
  // pause.
  const bool all_are_asked = TestCap(2) == 1;
  EXPECT_EQ(ClientsThatGot(pb::PAUSE_WRITES), all_are_asked ? 4u : 3u);
}

TEST_F(CrowdsTest, AFrozenBystanderWithManyLeasesIsAskedAndThenSkipped) {
  h_.Start();
  const uint64_t area = names_.Mkdir(kRoot, "area")->inode();
  Connect(1);
  for (int i = 0; i < 70; ++i) Acquire(0, 1, names_.Create(kRoot, std::to_string(i))->inode(), true);
  h_.loop().Sync([this] { clients_[0]->Freeze(); });
  Snapshot(area);
  EXPECT_EQ(ClientsThatGot(pb::PAUSE_WRITES), 1u);
}

TEST_F(CrowdsTest, ManyWritersArePausedInSlices) {
  constexpr size_t kClients = 400;
  h_.Start();
  const uint64_t area = names_.Mkdir(kRoot, "area")->inode();
  Connect(kClients);
  for (size_t i = 0; i < kClients; ++i) Acquire(i, i + 1, names_.Create(area, std::to_string(i))->inode(), true);
  Snapshot(area);
  EXPECT_EQ(ClientsThatGot(pb::PAUSE_WRITES), kClients);
  EXPECT_LT(OnLoop([this] { return traffic_.most_in_a_round; }), kClients);
}

// Resumes the sessions one by one, waiting `pause` between them. Returns how many were resumed with their leases
// intact.
Task<size_t> ResumeSlowly(Driver* driver, std::vector<uint64_t> sessions, Duration pause) {
  size_t whole = 0;
  for (size_t i = 0; i < sessions.size(); ++i) {
    if (i > 0) co_await driver->loop().Sleep(pause);
    std::string answer;
    const std::string request = OpeningOf(i, sessions[i]).SerializeAsString();
    const Result<TxnId> done = co_await driver->Run(pb::OPEN_SESSION, request, &answer);
    pb::OpenSessionResponse opened;
    whole += done && opened.ParseFromString(answer) && opened.resumed() && !opened.leases_lost();
  }
  co_return whole;
}

TEST_F(CrowdsTest, ARestartWaitsWhileClientsKeepArriving) {
  SKIP_UNLESS_TIMED();
  constexpr size_t kClients = 16;
  h_.Start();
  Connect(kClients);
  std::vector<uint64_t> sessions;
  for (const auto& client : std::exchange(clients_, {})) sessions.push_back(client->session);
  h_.options.hand_in_wait = 800ms;
  h_.options.session_timeout = 1s;
  h_.Restart();
  TIMED(EXPECT_EQ(RunOn(h_.loop(), ResumeSlowly(&h_.parts().driver, sessions, 100ms)), kClients));
}

Task<size_t> StallAndResume(Driver* driver, std::vector<uint64_t> sessions, Duration stall) {
  std::this_thread::sleep_for(stall);
  co_await driver->loop().Sleep(1ms);  // lets the timers that expired during the stall fire first
  co_return co_await ResumeSlowly(driver, std::move(sessions), 1ms);
}

TEST_F(CrowdsTest, AStalledMetaserverExpiresNobody) {
  SKIP_UNLESS_TIMED();
  h_.Start();
  Connect(3);
  std::vector<uint64_t> sessions;
  for (const auto& client : std::exchange(clients_, {})) sessions.push_back(client->session);
  h_.options.hand_in_wait = 800ms;
  h_.options.session_timeout = 1500ms;
  h_.Restart();
  TIMED(EXPECT_EQ(RunOn(h_.loop(), StallAndResume(&h_.parts().driver, sessions, 1600ms)), 3u));
}

TEST_F(CrowdsTest, ACrowdThatStaysAwayLosesItsLeasesAndThenItsSessions) {
  constexpr size_t kClients = 600;
  h_.Start();
  Connect(kClients);
  clients_.clear();
  const auto count = [this](bool (*counts)(const Session&)) {
    const auto of_entry = [counts](const auto& entry) { return counts(*entry.second); };
    return OnLoop([&] { return static_cast<size_t>(std::ranges::count_if(h_.parts().sessions.all(), of_entry)); });
  };
  h_.Restart();
  h_.Resume("client-1", h_.session());
  ASSERT_TRUE(names_.Create(kRoot, "served"));
  h_.options.hand_in_wait = 600s;
  h_.Restart();
  EXPECT_GE(count([](const Session& one) { return one.leases_void; }), kClients);
  h_.options.hand_in_wait = 0s;
  h_.options.session_timeout = 200ms;
  h_.options.slots = 4;
  h_.Restart();
  EXPECT_TRUE(test::Eventually([&] { return count([](const Session&) { return true; }) == 0; }));
}

TEST_F(CrowdsTest, TheJitterGrowsWithTheCrowd) {
  h_.Start();
  EXPECT_EQ(h_.Resume("client-1", h_.session()).jitter_ms(), 0u);
  Connect(999);
  EXPECT_EQ(h_.Resume("client-1", h_.session()).jitter_ms(), 200u);
}

TEST(LeaseTableTest, AgreesWithAPlainMap) {
  std::mt19937 rng(1);
  LeaseTable table;
  std::map<std::pair<InodeId, SessionId>, LeaseMode> model;
  std::vector<SessionId> live;
  for (uint64_t id = 1; id <= 60; ++id) live.emplace_back(id);
  for (uint64_t step = 100; step < 20'000; ++step) {
    SessionId& session = live[rng() % live.size()];
    const InodeId inode(1 + rng() % 3);
    const uint32_t what = rng() % 1000;
    if (what < 2) {
      table.DropInode(inode);
      std::erase_if(model, [&](const auto& lease) { return lease.first.first == inode; });
    } else if (what < 100) {
      table.DropSession(session);
      std::erase_if(model, [&](const auto& lease) { return lease.first.second == session; });
      session = SessionId(step);
    } else if (what < 300) {
      table.Set(session, inode, LeaseMode::kNone);
      model.erase({inode, session});
    } else {
      table.Set(session, inode, model[{inode, session}] = what < 320 ? LeaseMode::kExclusive : LeaseMode::kShared);
    }
    size_t holders = 0, others = 0, exclusive = 0, own = 0, own_exclusive = 0;
    for (const auto& [lease, mode] : model) {
      holders += lease.first == inode;
      others += lease.first == inode && lease.second != session;
      exclusive += lease.first == inode && mode == LeaseMode::kExclusive;
      own += lease.second == session;
      own_exclusive += lease.second == session && mode == LeaseMode::kExclusive;
    }
    const auto held = model.find({inode, session});
    ASSERT_EQ(table.Held(session, inode), held == model.end() ? LeaseMode::kNone : held->second);
    ASSERT_EQ(table.HasOtherHolder(session, inode), others > 0);
    ASSERT_EQ(table.CountOf(session), own);
    ASSERT_EQ(table.ExclusiveOf(session).size(), own_exclusive);
    if (step % 50 != 0) continue;
    const auto& some = table.HoldersIfExclusive(inode);
    ASSERT_EQ(static_cast<size_t>(std::ranges::count(some, LeaseMode::kExclusive, &LeaseHolder::mode)), exclusive);
    ASSERT_EQ(table.Holders(inode).size(), holders);
  }
}

}  // namespace
}  // namespace shoal::meta
