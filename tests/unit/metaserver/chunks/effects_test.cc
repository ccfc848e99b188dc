// Effects follow durability: what an order to a chunkserver is based on survives a power cut at the moment it arrives.
#include <fmt/format.h>
#include <leveldb/db.h>
#include <leveldb/env.h>

#include <atomic>
#include <iostream>
#include <sstream>

#include "metaserver/db/database.h"
#include "metaserver/db/keys.h"
#include "tests/support/fake_files.h"
#include "tests/unit/metaserver/chunks/fake_cluster.h"
#include "tests/unit/metaserver/files_env.h"

namespace shoal::meta {
namespace {

using test::FakeFiles;

// An order, and what the metaserver's disk had for certain when it arrived.
struct Effect {
  std::string order;
  std::unique_ptr<FakeFiles> files;
  bool while_deleting;
};

// A cluster whose metaserver has its state in memory. `with_syncs`: false: its log is not synced once it serves.
class Effects {
 public:
  explicit Effects(bool with_syncs) {
    cluster_.StopMeta();
    EXPECT_TRUE(files_.CreateDirectory("/var"));
    files_.SyncAll();
    cluster_.options.data_dir = "/var/meta";
    cluster_.options.files = {&files_, env_.get()};
    cluster_.StartMeta();
    if (!with_syncs) {
      files_.fails = [](const std::string& call, const std::string& path) {
        return call == "sync" && path.ends_with(".log") ? FakeFiles::kLeaveOut : 0;
      };
    }
    for (int i = 0; i < 4; ++i) {
      FakeServer& server = cluster_.AddServer();
      server.on_order = [this](const std::string& order) {
        std::unique_ptr<FakeFiles> durable = files_.AfterPowerCut();
        effects_.push_back({order, std::move(durable), deleting_});
      };
    }
    client_ = &cluster_.AddClient();
  }
  ~Effects() { cluster_.StopMeta(); }

  // Files are made, a server dies, chunks are recovered and copied, files are deleted.
  void Work() {
    std::vector<std::pair<uint64_t, pb::Extent>> made;
    for (int i = 0; i < 6; ++i) {
      uint64_t inode = client_->Create(Name(i));
      auto granted = client_->Grant(inode);
      ASSERT_TRUE(granted) << ToString(granted.error());
      cluster_.Materialize(*granted, 5);
      ASSERT_TRUE(client_->Commit(inode, *granted, 100));
      made.emplace_back(inode, *granted);
    }
    const uint32_t dead = made[0].second.replicas(0).server();
    cluster_.server(dead).Die();
    for (auto& [inode, extent] : made) {
      bool has = std::ranges::any_of(extent.replicas(), [&](const auto& r) { return r.server() == dead; });
      if (!has) continue;
      ASSERT_TRUE(client_->Report(inode, extent, dead));
    }
    deleting_ = true;
    for (int i = 0; i < 6; ++i) {
      pb::UnlinkRequest request;
      *request.mutable_caller() = client_->caller(true);
      request.set_parent(1);
      request.set_name(Name(i));
      ASSERT_TRUE(client_->Call<pb::UnlinkResponse>(pb::UNLINK, request));
      pb::ReleaseRequest release;
      release.set_session(client_->session);
      release.add_inodes(made[static_cast<size_t>(i)].first);
      ASSERT_TRUE(client_->Call<pb::ReleaseResponse>(pb::RELEASE, release));
    }
    auto drops = [this] {
      return std::ranges::count_if(effects_, [](auto& e) { return e.order.starts_with("drop"); });
    };
    EXPECT_TRUE(cluster_.Eventually([&] { return drops() >= 12; }));
  }

  // What is wrong; "": nothing.
  std::string Check() {
    std::vector<Effect> effects;
    cluster_.loop.Sync([&] { effects = std::move(effects_); });
    for (Effect& effect : effects) {
      ++checked_[effect.order.substr(0, effect.order.find(' '))];
      std::string wrong = CheckOne(effect);
      if (!wrong.empty()) return effect.order + ": " + wrong;
    }
    return "";
  }
  const std::map<std::string, int>& checked() const { return checked_; }

 private:
  static std::string Name(int i) { return "file-" + std::to_string(i); }

  static std::string CheckOne(Effect& effect) {
    auto env = test::MakeFilesEnv(*effect.files);
    MetaServerOptions options;
    options.data_dir = "/var/meta";
    options.files = {effect.files.get(), env.get()};
    auto database = Database::Open(options);
    if (!database) return database.error().message;
    std::istringstream words(effect.order);
    std::string what, number;
    uint64_t chunk;
    words >> what >> chunk >> number;
    const Key key = ChunkKey(ChunkId(chunk));
    std::string value;
    bool there = (*database)->db()->Get({}, {key.view().data(), key.view().size()}, &value).ok();
    pb::ChunkRecord record;
    if (there && !record.ParseFromString(value)) return "can't be parsed";
    if (what == "drop") {
      bool listed =
          std::ranges::any_of(record.replicas(), [&](const auto& r) { return r.instance() == std::stoull(number); });
      return listed ? "the replica is still one" : "";
    }
    if (!there && effect.while_deleting) return "";  // the deletion has overtaken the order
    const uint64_t version = number.starts_with("v") ? std::stoull(number.substr(1)) : 0;
    const uint64_t known = std::max(record.pending_version(), record.version());
    if (what == "freeze" && known <= version) return "the next version is not recorded";
    if (what == "set" && known < version) return "the version is not recorded";
    return "";
  }

  FakeFiles files_;
  std::unique_ptr<leveldb::Env> env_ = test::MakeFilesEnv(files_);
  FakeCluster cluster_;
  FakeClient* client_;
  std::atomic<bool> deleting_ = false;
  std::vector<Effect> effects_;
  std::map<std::string, int> checked_;
};

TEST(EffectsTest, OrdersFollowWhatIsDurable) {
  Effects effects(true);
  effects.Work();
  EXPECT_EQ(effects.Check(), "");
  for (const char* order : {"freeze", "set", "drop"}) EXPECT_GT(effects.checked().contains(order), 0) << order;
}

// The test of the test.
TEST(EffectsTest, TheSyncIsNeeded) {
  Effects effects(false);
  effects.Work();
  std::string wrong = effects.Check();
  EXPECT_NE(wrong, "");
  std::cout << wrong << std::endl;
}

}  // namespace
}  // namespace shoal::meta
