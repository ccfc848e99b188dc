// Changes that are answered before the metaserver has done them: nobody can tell the difference.
#include <linux/fs.h>
#include <sys/stat.h>

#include <future>
#include <map>
#include <random>

#include "common/base/limits.h"
#include "tests/support/client.h"
#include "tests/support/eventually.h"
#include "tests/support/relay.h"

namespace shoal::client {
namespace {

using test::InProcessCluster;

uint64_t CountOf(test::Client& client, const std::string& what) {
  return client.metrics().counter("shoal_client_" + what, "").value();
}

// Makes a directory in which the client answers by itself.
void MakeOwn(test::Client& client, InodeId* directory) {
  Result<Attr> made = client.Run(client.engine().Mkdir(client.cred(), kRootInode, "d", 0755));
  ASSERT_TRUE(made) << ToString(made.error());
  *directory = made->inode;
  for (int i = 0; i < 1000 && CountOf(client, "early_calls_total") == 0; ++i) {
    client.Close(client.Create("warm" + std::to_string(i), *directory));
  }
  ASSERT_GT(CountOf(client, "early_calls_total"), 0u);
}

void ExpectSame(const Attr& ours, const Attr& theirs) {
  EXPECT_EQ(theirs.mode, ours.mode);
  EXPECT_EQ(theirs.nlink, ours.nlink);
  EXPECT_EQ(theirs.uid, ours.uid);
  EXPECT_EQ(theirs.size, ours.size);
  EXPECT_EQ(theirs.mtime_ns, ours.mtime_ns);
  EXPECT_EQ(theirs.ctime_ns, ours.ctime_ns);
}

class ClientEarly : public ::testing::Test {
 protected:
  void SetUp() override { MakeOwn(one, &directory); }
  void TearDown() override {
    EXPECT_EQ(CountOf(one, "early_surprises_total"), 0u);
    EXPECT_EQ(CountOf(one, "write_errors_total"), 0u);
  }
  Result<Attr> Find(test::Client& client, InodeId parent, const std::string& name) {
    return client.Run(client.engine().Lookup(client.cred(), parent, name));
  }
  // Until then the metaserver may not know the numbers of new inodes.
  void AwaitEarlyCalls() { EXPECT_TRUE(one.Run(one.engine().StatFs(one.cred()))); }

  InProcessCluster cluster;
  test::Client one{cluster}, two{cluster};
  InodeId directory;
};

TEST_F(ClientEarly, AnotherClientSeesItAtOnce) {
  Engine& e = one.engine();
  const uint64_t before = CountOf(one, "early_calls_total");
  for (int i = 0; i < 60; ++i) {
    // A new directory each time: once others have looked into one, the metaserver is asked for a while.
    Result<Attr> place = one.Run(e.Mkdir(one.cred(), directory, "place" + std::to_string(i), 0755));
    ASSERT_TRUE(place) << ToString(place.error());
    AwaitEarlyCalls();
    for (const char* name : {"a", "b", "c"}) one.Close(one.Create(name, place->inode));
    ASSERT_TRUE(one.Run(e.Rename(one.cred(), place->inode, "a", place->inode, "d", 0)));
    ASSERT_TRUE(one.Run(e.Unlink(one.cred(), place->inode, "b")));
    const Result<DirPage> listed = two.Run(two.engine().ReadDir(two.cred(), place->inode, 0, 100, 1 << 20, i % 2 == 0));
    ASSERT_TRUE(listed);
    EXPECT_EQ(listed->entries.size(), 2u);
    EXPECT_FALSE(Find(two, place->inode, "a"));
    EXPECT_FALSE(Find(two, place->inode, "b"));
    EXPECT_TRUE(Find(two, place->inode, "d"));
    one.Close(one.Create("e", place->inode));
    EXPECT_TRUE(Find(two, place->inode, "e"));
  }
  EXPECT_GT(CountOf(one, "early_calls_total") - before, 250u);
}

// Names are cached here whoever has asked for them.
TEST_F(ClientEarly, WhoMayNotLookFindsNothing) {
  one.Close(one.Create("file", directory));
  Cred nobody;
  nobody.uid = nobody.gid = 65534;
  AttrChange closed;
  closed.mode = 0700;
  ASSERT_TRUE(one.Run(one.engine().SetAttr(one.cred(), directory, closed)));
  for (test::Client* client : {&one, &two}) {
    for (int i = 0; i < 3; ++i) {
      EXPECT_TRUE(Find(*client, directory, "file"));
      Result<Attr> found = client->Run(client->engine().Lookup(nobody, directory, "file"));
      ASSERT_FALSE(found);
      EXPECT_EQ(found.error().code, ErrorCode::kAccessDenied);
      found = client->Run(client->engine().Lookup(nobody, directory, "nothing"));
      ASSERT_FALSE(found);
      EXPECT_EQ(found.error().code, ErrorCode::kAccessDenied);
    }
  }
}

// Random operations; then another client finds the same names with the same attributes.
TEST_F(ClientEarly, WhatWasToldIsSo) {
  Engine& e = one.engine();
  std::mt19937 random(11);
  std::map<std::pair<InodeId, std::string>, InodeId> model;
  std::vector<InodeId> places = {directory};
  const uint64_t before = CountOf(one, "early_calls_total");
  for (int step = 0; step < 3000; ++step) {
    const InodeId place = places[random() % places.size()], other = places[random() % places.size()];
    const std::string name = "n" + std::to_string(random() % 20), new_name = "n" + std::to_string(random() % 20);
    auto at = model.find({place, name});
    switch (random() % 9) {
      case 0:
      case 1: {
        const Result<Opened> opened =
            one.Run(e.Create(one.cred(), place, name, 0600 + random() % 0200, O_RDWR | O_EXCL, 022));
        ASSERT_EQ(opened.has_value(), at == model.end()) << "step " << step;
        if (!opened) break;
        model[{place, name}] = opened->attr.inode;
        if (random() % 2) one.Write(*opened->handle, 0, "some bytes");
        one.Close(std::move(const_cast<Opened&>(*opened).handle));
        break;
      }
      case 2:
      case 3: {
        const Result<Attr> removed = one.Run(e.Unlink(one.cred(), place, name));
        ASSERT_EQ(removed.has_value(), at != model.end()) << "step " << step;
        if (removed) model.erase(at);
        break;
      }
      case 4: {
        const auto renamed = one.Run(e.Rename(one.cred(), place, name, other, new_name, 0));
        ASSERT_EQ(renamed.has_value(), at != model.end()) << "step " << step;
        if (!renamed || (place == other && name == new_name)) break;
        const InodeId inode = at->second;
        const auto there = model.find({other, new_name});
        if (there != model.end() && there->second == inode) break;  // by POSIX, both names stay
        model.erase(at);
        model[{other, new_name}] = inode;
        break;
      }
      case 5: {
        AttrChange change;
        if (random() % 2) change.mode = 0400 + random() % 0400;
        if (random() % 2) change.mtime_ns = static_cast<int64_t>(random());
        if (random() % 2) change.uid = random() % 100;
        if (at != model.end()) {
          ASSERT_TRUE(one.Run(e.SetAttr(one.cred(), at->second, change)));
        }
        break;
      }
      case 6:
        if (at != model.end()) one.Close(one.Open(at->second, O_RDONLY));
        break;
      case 7: {
        if (at == model.end()) break;
        const bool free = !model.contains({other, new_name});
        ASSERT_EQ(one.Run(e.Link(one.cred(), at->second, other, new_name)).has_value(), free) << "step " << step;
        if (free) model[{other, new_name}] = at->second;
        break;
      }
      default: {
        const std::string made = "d" + std::to_string(step);
        const Result<Attr> child = one.Run(e.Mkdir(one.cred(), place, made, 0755));
        ASSERT_TRUE(child) << ToString(child.error());
        if (places.size() < 8) places.push_back(child->inode);
        else ASSERT_TRUE(one.Run(e.Rmdir(one.cred(), place, made)));
      }
    }
  }
  EXPECT_GT(CountOf(one, "early_calls_total") - before, 800u);
  for (const auto& [where, inode] : model) {
    const Result<Attr> ours = one.Run(e.GetAttr(one.cred(), inode)), theirs = Find(two, where.first, where.second);
    ASSERT_TRUE(ours && theirs) << where.second;
    EXPECT_EQ(theirs->inode, inode);
    ExpectSame(*ours, *theirs);
  }
}

// Whatever was answered is done, in the same order.
TEST_F(ClientEarly, TheMetaserverEndsAtAnyTime) {
  Engine& e = one.engine();
  for (int round = 0; round < 5; ++round) {
    for (int i = 0; i < 40; ++i) {
      const std::string name = std::to_string(round) + "-" + std::to_string(i);
      Result<Attr> made = one.Run(e.Mkdir(one.cred(), directory, name, 0755));
      ASSERT_TRUE(made) << ToString(made.error());
      one.Close(one.Create("f", made->inode));
      ASSERT_TRUE(one.Run(e.Rename(one.cred(), made->inode, "f", directory, name + "f", 0)));
      if (i == 20) {
        cluster.StopMeta();
        cluster.StartMeta();
      }
    }
  }
  for (int i = 0; i < 200; ++i) {
    const std::string name = std::to_string(i / 40) + "-" + std::to_string(i % 40);
    EXPECT_TRUE(Find(two, directory, name)) << name;
    EXPECT_TRUE(Find(two, directory, name + "f")) << name;
  }
}

TEST_F(ClientEarly, AFileThatIsOpenStaysWhenItsNameGoes) {
  Engine& e = one.engine();
  for (int i = 0; i < 50; ++i) {
    HandlePtr file = one.Create("open", directory);
    const InodeId inode = file->inode();
    one.Write(*file, 0, "bytes");
    one.Close(std::move(file));
    file = one.Open(inode);
    ASSERT_TRUE(one.Run(e.Unlink(one.cred(), directory, "open")));
    ASSERT_EQ(one.Read(*file, 0, 100), "bytes");
    one.Write(*file, 5, " and more");
    Status flushed = one.Run(e.Flush(*file));
    ASSERT_TRUE(flushed) << ToString(flushed.error());
    ASSERT_EQ(one.Read(*file, 0, 100), "bytes and more");
    one.Close(std::move(file));
  }
}

// The metaserver hears of a file that is read only if it stays open, or somebody else wants to change it.
TEST_F(ClientEarly, AFileThatIsReadStaysWhileItIsOpen) {
  Engine& e = one.engine();
  const auto opens = [&] {
    return cluster.meta().metrics().counter("shoal_metaserver_calls_total", "", "method=\"OPEN\"").value();
  };
  HandlePtr file = one.Create("read", directory);
  const InodeId inode = file->inode();
  one.Write(*file, 0, "bytes");
  ASSERT_TRUE(one.Run(e.Fsync(*file, false)));
  one.Close(std::move(file));
  one.Close(one.Open(inode, O_RDONLY));
  const uint64_t before = opens();
  for (int i = 0; i < 100; ++i) {
    file = one.Open(inode, O_RDONLY);
    EXPECT_EQ(one.Read(*file, 0, 100), "bytes");
    one.Close(std::move(file));
  }
  EXPECT_LT(opens() - before, 10u);
  file = one.Open(inode, O_RDONLY);
  ASSERT_TRUE(two.Run(two.engine().Unlink(two.cred(), directory, "read")));
  EXPECT_EQ(one.Read(*file, 0, 100), "bytes");
  // It goes when it is closed.
  const auto orphans = [&] { return cluster.meta().metrics().gauge("shoal_metaserver_orphans", "").value(); };
  EXPECT_TRUE(test::Eventually([&] { return orphans() == 1; }));  // the gauge is set twice a second
  one.Close(std::move(file));
  EXPECT_TRUE(test::Eventually([&] { return orphans() == 0; }));
}

TEST_F(ClientEarly, TheGaugeOfLeasesFollowsAClientThatStays) {
  const auto leased = [&] { return cluster.meta().metrics().gauge("shoal_metaserver_leased_inodes", "").value(); };
  for (int i = 0; i < 10; ++i) one.Close(one.Create(std::to_string(i), directory));
  EXPECT_TRUE(test::Eventually([&] { return leased() >= 10; }));
}

// Where chunks were is forgotten with them.
TEST_F(ClientEarly, WhatWasCutOffIsNotReadAgain) {
  Engine& e = one.engine();
  HandlePtr first = one.Create("f", directory);
  const InodeId inode = first->inode();
  one.Write(*first, 0, "old");
  ASSERT_TRUE(one.Run(e.Fsync(*first, false)));
  Result<Opened> again = one.Run(e.Create(one.cred(), directory, "f", 0644, O_RDWR | O_TRUNC));
  ASSERT_TRUE(again) << ToString(again.error());
  one.Write(*again->handle, 0, "new");
  ASSERT_TRUE(one.Run(e.Fsync(*again->handle, false)));
  HandlePtr theirs = two.Open(inode, O_RDONLY);
  EXPECT_EQ(two.Read(*theirs, 0, 100), "new");
  two.Close(std::move(theirs));
  one.Close(std::move(first));
  one.Close(std::move(again->handle));

  one.Close(one.Create("g", directory));
  ASSERT_TRUE(one.Run(e.Rename(one.cred(), directory, "f", directory, "g",
                               RENAME_EXCHANGE)));  // not early: the file is as nobody knows
  one.Close(one.Open(inode, O_WRONLY | O_TRUNC));
  HandlePtr file = one.Open(inode);
  one.Write(*file, kChunkSize, "far behind");
  EXPECT_EQ(one.Read(*file, 0, 3), std::string(3, 0));
  one.Close(std::move(file));
}

// A client whose connection to the metaserver is cut until its session has ended.
class ClientCutOff : public ::testing::Test {
 protected:
  void SetUp() override { MakeOwn(one, &place); }
  InodeId Make(const std::string& name, const std::string& bytes) {
    HandlePtr file = one.Create(name, place);
    const InodeId inode = file->inode();
    one.Write(*file, 0, bytes);
    EXPECT_TRUE(one.Run(one.engine().Fsync(*file, false)));
    one.Close(std::move(file));
    return inode;
  }
  Result<Attr> Find(const std::string& name) { return two.Run(two.engine().Lookup(two.cred(), place, name)); }
  std::string Content(const std::string& name) {
    Result<Attr> found = Find(name);
    if (!found) return ToString(found.error());
    HandlePtr file = two.Open(found->inode, O_RDONLY);
    std::string bytes = two.Read(*file, 0, 100);
    two.Close(std::move(file));
    return bytes;
  }
  // Once nothing arrives, whatever is not answered early waits.
  static ClientOptions Patient() {
    ClientOptions options = test::Client::Options();
    options.early_patience = 60s;
    return options;
  }
  Task<Status> Change(std::vector<std::string> make, std::vector<std::string> remove) {
    Engine& e = one.engine();
    const uint64_t before = CountOf(one, "early_calls_total");
    for (const std::string& name : make) {
      Result<Opened> opened = co_await e.Create(one.cred(), place, name, 0644, O_RDWR);
      if (!opened) co_return Fail(opened.error());
      files.push_back(std::move(opened->handle));
    }
    for (const std::string& name : remove) {
      Result<Attr> removed = co_await e.Unlink(one.cred(), place, name);
      if (!removed) co_return Fail(removed.error());
    }
    EXPECT_EQ(CountOf(one, "early_calls_total") - before, make.size() + remove.size());
    co_return Status();
  }

  InProcessCluster cluster{{.session_timeout = 2s, .slots = 64}};
  test::Relay relay{cluster.meta_address().port};
  test::Client one{relay.address(), Patient()}, two{cluster};
  InodeId place;
  std::vector<HandlePtr> files;
};

TEST_F(ClientCutOff, TheNextSessionDoesWhatWasAnswered) {
  Engine& e = one.engine();
  const InodeId changed = Make("changed", "old");
  Make("gone", "old");
  ASSERT_TRUE(one.Run(e.StatFs(one.cred())));  // it has just heard of the metaserver
  relay.LoseRequests();
  ASSERT_TRUE(one.Run(Change({"made"}, {"changed", "gone"})));
  one.Write(*files[0], 0, "bytes");
  std::vector<std::future<Result<Attr>>> more;  // than there are slots
  for (int i = 0; i < 200; ++i) {
    more.push_back(std::async(std::launch::async,
                              [&, i] { return one.Run(e.Mkdir(one.cred(), place, "d" + std::to_string(i), 0755)); }));
  }
  HandlePtr theirs = two.Open(changed);  // when the session has ended
  two.Write(*theirs, 0, "newer");
  ASSERT_TRUE(two.Run(two.engine().Fsync(*theirs, false)));
  two.Close(std::move(theirs));
  relay.Heal();
  std::vector<Result<Attr>> done;
  for (auto& made : more) done.push_back(made.get());
  Status synced = one.Run(e.Fsync(*files[0], false));
  ASSERT_TRUE(synced) << ToString(synced.error());
  one.Close(std::move(files[0]));
  EXPECT_EQ(Content("made"), "bytes");
  EXPECT_EQ(Content("changed"), "newer") << "somebody has written it since it was removed";
  EXPECT_FALSE(Find("gone"));
  for (size_t i = 0; i < done.size(); ++i) {
    // What nobody was told of may fail: it was sent, and may have been done.
    if (done[i]) EXPECT_TRUE(Find("d" + std::to_string(i))) << i;
    else EXPECT_EQ(done[i].error().code, ErrorCode::kSessionEnded);
  }
}

TEST_F(ClientCutOff, WhoEndsWithoutAnAnswerSaysThatSomethingMayBeLost) {
  ASSERT_TRUE(one.Run(one.engine().StatFs(one.cred())));
  relay.LoseRequests();
  ASSERT_TRUE(one.Run(one.engine().Mkdir(one.cred(), place, "made", 0755)));
  const Status stopped = one.Stop(200ms);
  ASSERT_FALSE(stopped);
  EXPECT_EQ(stopped.error().code, ErrorCode::kIo);
}

// It ends when the replicas have the bytes and the request that tells the size has left.
TEST_F(ClientCutOff, ACloseWaitsForNoAnswer) {
  HandlePtr file = one.Create("closed", place);
  one.Write(*file, 0, "by");
  ASSERT_TRUE(one.Run(one.engine().Fsync(*file, false)));
  one.Write(*file, 2, "tes");
  ASSERT_TRUE(one.Run(one.engine().StatFs(one.cred())));  // after a slow sync it would make no early calls
  relay.LoseAnswers();
  one.Close(std::move(file));
  EXPECT_EQ(Content("closed"), "bytes") << "when the session has ended";
  relay.Heal();
}

TEST_F(ClientCutOff, WhatWasDoneBeforeIsNoFailure) {
  Engine& e = one.engine();
  ASSERT_TRUE(one.Run(e.StatFs(one.cred())));
  relay.LoseAnswers();
  ASSERT_TRUE(one.Run(Change({"made", "removed"}, {"removed"})));
  one.Write(*files[0], 0, "bytes");
  HandlePtr theirs = two.Create("made", place);  // it is there; when the session has ended
  EXPECT_EQ(theirs->inode(), files[0]->inode());
  two.Close(std::move(theirs));
  relay.Heal();
  Status synced = one.Run(e.Fsync(*files[0], false));
  ASSERT_TRUE(synced) << ToString(synced.error());
  ASSERT_TRUE(two.Run(two.engine().Unlink(two.cred(), place, "made")));
  EXPECT_EQ(one.Read(*files[0], 0, 100), "bytes") << "it is still open";
  one.Close(std::move(files[0]));
  one.Close(std::move(files[1]));
  EXPECT_EQ(CountOf(one, "write_errors_total"), 0u);
}

// Opened without a word, and others have changed it since.
TEST_F(ClientEarly, ADirectoryThatIsOpenCanBeAskedForWhenOthersHaveRemovedIt) {
  Result<Attr> made = one.Run(one.engine().Mkdir(one.cred(), directory, "place", 0755));
  ASSERT_TRUE(made) << ToString(made.error());
  AwaitEarlyCalls();
  HandlePtr open = one.Open(made->inode, O_RDONLY);
  AttrChange change;
  change.mode = 0701;
  ASSERT_TRUE(two.Run(two.engine().SetAttr(two.cred(), made->inode, change)));
  ASSERT_TRUE(two.Run(two.engine().Rmdir(two.cred(), directory, "place")));
  const Result<Attr> left = one.Run(one.engine().GetAttr(one.cred(), made->inode));
  ASSERT_TRUE(left) << ToString(left.error());
  EXPECT_EQ(left->mode, S_IFDIR | 0701u);
  EXPECT_EQ(left->nlink, 0u);
  const auto orphans = [&] { return cluster.meta().metrics().gauge("shoal_metaserver_orphans", "").value(); };
  EXPECT_TRUE(test::Eventually([&] { return orphans() == 1; }));  // the gauge is set twice a second
  one.Close(std::move(open));
  EXPECT_TRUE(test::Eventually([&] { return orphans() == 0; }));
}

}  // namespace
}  // namespace shoal::client
