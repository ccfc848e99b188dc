#include "common/cluster/metaservers.h"

#include <gtest/gtest.h>

#include <atomic>
#include <list>

#include "common/proto/standby.pb.h"
#include "tests/support/eventually.h"

namespace shoal {
namespace {

// A fake metaserver that answers only WHO_LEADS, the request that asks whether it is the primary.
struct FakeMember {
  FakeMember(EventLoop& loop, const std::vector<std::string>& all) : server({&loop}, context, dispatcher) {
    context.key = ClusterKey::ForTest();
    context.role = pb::ROLE_METASERVER;
    context.standbys = true;
    dispatcher.On(pb::WHO_LEADS, [this, &all](Request request) {
      ++asked;
      if (silent) return held.push_back(std::move(request));
      pb::WhoLeadsResponse answer;
      answer.set_serves(term != 0);
      answer.set_term(term);
      answer.mutable_addresses()->Assign(all.begin(), all.end());
      request.Answer(answer);
    });
    server.OnConnection([this](const std::shared_ptr<Connection>&) { ++connections; });
    CHECK(server.Listen({"127.0.0.1", 0}));
  }
  Address address() const { return {"127.0.0.1", server.port()}; }

  RpcContext context;
  Dispatcher dispatcher;
  std::atomic<uint64_t> term{0};  // the election term in which it is the primary; 0: it is a standby
  std::atomic<bool> silent{false};
  std::atomic<int> asked{0}, connections{0};
  std::list<Request> held;
  RpcServer server;
};

class MetaserversTest : public testing::Test {
 protected:
  MetaserversTest() {
    loop_.Start();
    context_.key = ClusterKey::ForTest();
    for (auto& member : members_) member = std::make_unique<FakeMember>(loop_, addresses_);
    loop_.Sync([this] {
      for (auto& member : members_) addresses_.push_back(member->address().ToString());
      metaservers_ = std::make_unique<Metaservers>(loop_, context_, std::vector{members_[0]->address()});
    });
  }
  ~MetaserversTest() override {
    RunOn(loop_, metaservers_->Stop());
    for (auto& member : members_) member->server.Stop();
    loop_.Sync([this] {
      metaservers_.reset();
      for (auto& member : members_) member->held.clear();
    });
  }
  // Makes one attempt to connect to the primary. Returns the index in members_ of the server reached, or -1 if the
  // attempt failed.
  int Connected() {
    const auto connection = RunOn(loop_, metaservers_->Get(30s));
    for (int i = 0; connection && i < 3; ++i) {
      if ((*connection)->peer_port() == members_[i]->server.port()) return i;
    }
    return -1;
  }

  EventLoop loop_{"metaservers"};
  RpcContext context_;
  std::vector<std::string> addresses_;
  std::array<std::unique_ptr<FakeMember>, 3> members_;
  std::unique_ptr<Metaservers> metaservers_;
};

TEST_F(MetaserversTest, OneWithoutStandbysIsAskedNothing) {
  members_[0]->context.standbys = false;
  EXPECT_EQ(Connected(), 0);
  EXPECT_EQ(members_[0]->asked, 0);
}

TEST_F(MetaserversTest, AStandbyLeadsToThePrimaryPastOneThatIsFrozen) {
  members_[1]->silent = true;
  members_[2]->term = 5;
  EXPECT_EQ(RunOn(loop_, metaservers_->Get(30s)).error().code, ErrorCode::kNotReady);
  EXPECT_EQ(Connected(), 2);
}

TEST_F(MetaserversTest, ASilentPrimaryIsLeftOnlyForAHigherTerm) {
  members_[0]->term = 5;
  members_[1]->term = 4;
  const auto first = RunOn(loop_, metaservers_->Get(30s));
  ASSERT_TRUE(first);
  members_[0]->silent = true;
  ASSERT_TRUE(test::Eventually([&] { return members_[1]->asked > 3 && members_[2]->asked > 3; }));
  EXPECT_FALSE((*first)->closed());
  members_[2]->term = 6;
  ASSERT_TRUE(test::Eventually([&] { return (*first)->closed(); }));
  EXPECT_EQ(Connected(), 2);

  members_[0]->silent = false;
  members_[2]->server.Stop();
  ASSERT_TRUE(test::Eventually([&] { return Connected() != 2; }));
  for (int i = 0; i < 6; ++i) EXPECT_EQ(Connected(), -1) << "it has gone back to a lower term";
}

TEST_F(MetaserversTest, OneOfACrowdAsksStandbysRarelyAndOnOneConnection) {
  constexpr Duration kJitter = 400ms;
  members_[0]->term = 5;
  ASSERT_EQ(Connected(), 0);
  loop_.Sync([&] { metaservers_->SetJitter(kJitter); });
  members_[0]->server.Stop();
  ASSERT_TRUE(test::Eventually([&] { return members_[1]->asked > 1 && members_[2]->asked > 1; }));
  const auto began = std::chrono::steady_clock::now();
  const int asked = members_[1]->asked, connections = members_[1]->connections;
  ASSERT_TRUE(test::Eventually([&] { return Connected() >= 0 || members_[1]->asked >= asked + 3; }));
  EXPECT_GE(std::chrono::steady_clock::now() - began, kJitter / 2);
  EXPECT_EQ(members_[1]->connections, connections);
  members_[2]->term = 6;
  EXPECT_TRUE(test::Eventually([&] { return Connected() == 2; }));
}

TEST_F(MetaserversTest, OneOfACrowdThatGetsAnswersAsksWhoLeadsMoreRarely) {
  constexpr Duration kJitter = 200ms;
  members_[0]->term = 5;
  std::unique_ptr<EventLoop::Timer> timer;
  std::function<void()> keep_alive = [&] {
    metaservers_->Confirmed();
    timer = loop_.RunAfter(10ms, keep_alive);
  };
  loop_.Sync([&] { metaservers_->SetJitter(kJitter); });
  const auto began = std::chrono::steady_clock::now();
  EXPECT_EQ(Connected(), 0);
  loop_.Sync(keep_alive);
  const int asked = members_[0]->asked;
  EXPECT_TRUE(test::Eventually([&] { return members_[0]->asked > asked; }));
  EXPECT_GE(std::chrono::steady_clock::now() - began, 1s + 5 * kJitter);
  loop_.Sync([&] { timer.reset(); });
}

TEST_F(MetaserversTest, OneOfACrowdKeepsItsPlaceInTheQueue) {
  members_[0]->term = 5;
  ASSERT_EQ(Connected(), 0);
  members_[0]->silent = true;
  loop_.Sync([&] {
    metaservers_->SetJitter(10s);
    // Cycle through all addresses and back to the first, as a client does after it has lost the primary.
    for (size_t i = 0; i < members_.size(); ++i) metaservers_->Next();
  });
  const int connections = members_[0]->connections;
  for (int i = 0; i < 4; ++i) {
    EXPECT_FALSE(RunOn(loop_, metaservers_->Get(100ms)));
    loop_.Sync([&] { EXPECT_EQ(metaservers_->address(), members_[0]->address()); });
  }
  EXPECT_LE(members_[0]->connections, connections + 1);
}

TEST_F(MetaserversTest, AnOpeningThatTakesLongerThanOneCallerWaitsGoesOn) {
  members_[0]->term = 5;
  OneShot<Status> opened(loop_);
  int openings = 0;
  const auto await = [](OneShot<Status>* shot) -> Task<Status> {
    OneShot<Status>& it = *shot;
    co_return co_await it;
  };
  loop_.Sync(
      [&] { metaservers_->OnConnect([&](const std::shared_ptr<Connection>&) { return ++openings, await(&opened); }); });
  EXPECT_FALSE(RunOn(loop_, metaservers_->Get(1s)));
  loop_.Sync([&] { opened.Set({}); });
  EXPECT_EQ(Connected(), 0);
  EXPECT_EQ(openings, 1);
}

}  // namespace
}  // namespace shoal
