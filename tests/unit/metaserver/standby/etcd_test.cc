// Tests the etcd record that says which metaserver is primary. Uses a real etcd (Debian's etcd-server), started by
// shoal-etcd.
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <thread>

#include "metaserver/standby/epoch.h"
#include "metaserver/standby/etcd_client.h"
#include "metaserver/standby/etcd_cluster.h"
#include "tests/cluster/support/process.h"
#include "tests/support/paths.h"
#include "tests/support/temp_dir.h"

namespace shoal::meta::standby {
namespace {

using namespace std::chrono_literals;

void ExpectEqual(const Result<Record>& found, const Record& expected) {
  ASSERT_TRUE(found) << ToString(found.error());
  EXPECT_EQ(found->revision, expected.revision);
  EXPECT_EQ(found->term, expected.term);
  EXPECT_EQ(found->primary, expected.primary);
  EXPECT_EQ(found->in_sync, expected.in_sync);
  EXPECT_EQ(found->members, expected.members);
  EXPECT_EQ(found->floor, expected.floor);
}

class StandbyEtcd : public testing::Test {
 protected:
  static constexpr uint64_t kEpoch = 7, kTerm = kEpoch << kTermBits;

  void SetUp() override {
    if (test::Shell("command -v etcd").exit != 0) GTEST_SKIP() << "needs the package etcd-server";
    EXPECT_EQ(FoundEtcd(directory_, first_).error().code, ErrorCode::kNotFound);
    supervisor_ = test::Process::Start({test::BuildDir() + "/bin/shoal-etcd", "--data", directory_.path()});
    ASSERT_TRUE(test::Eventually([&] { return directory_.IsSupervised(); }));
    const Result<Record> made = FoundEtcd(directory_, first_);
    ASSERT_TRUE(made) << ToString(made.error());
    first_ = *made;
  }
  Record Next(Member primary) const { return {first_.revision, kTerm + 1, primary, {primary}, first_.members}; }
  pid_t EtcdPid() const {
    const std::string pid = std::to_string(supervisor_->pid());
    pid_t child = 0;
    std::ifstream("/proc/" + pid + "/task/" + pid + "/children") >> child;
    return child;
  }

  test::TempDir dir_;
  // The path is deliberately longer than a Unix socket address may be, since etcd's sockets are in this directory.
  const EtcdDirectory directory_{dir_.path() + "/" + std::string(120, 'e')};
  std::unique_ptr<test::Process> supervisor_;
  Record first_{0, kTerm, 1, {1, 2, 3}, {{1, {"a", "a:1"}}, {2, {"b\xff", "b:1"}}, {3, {"c", "c:1"}}}};
  const EtcdClient etcd_{directory_, 1, 30s}, hasty_{directory_, 1, 300ms};
};

TEST_F(StandbyEtcd, ChangesOnlyWhatWasSeen) {
  EXPECT_EQ(first_.revision >> kRevisionBits, kEpoch);
  ExpectEqual(etcd_.Read(kEpoch), first_);
  ExpectEqual(etcd_.Swap({0, kTerm, 2, {2}}), first_);  // revision 0 asks to create the record, but it exists

  const Result<Record> second = etcd_.Swap(Next(3));
  ASSERT_TRUE(second) << ToString(second.error());
  EXPECT_GT(second->revision, first_.revision);
  ExpectEqual(etcd_.Swap(Next(2)), *second);  // an outdated revision must change nothing
  ExpectEqual(etcd_.Read(kEpoch), *second);
}

TEST_F(StandbyEtcd, KnowsNothingOfAnotherEpoch) {
  Record other = Next(2);
  other.term = (kEpoch + 1) << kTermBits;
  EXPECT_EQ(etcd_.Swap(other).error().code, ErrorCode::kNotFound);
  EXPECT_EQ(etcd_.Read(kEpoch + 1).error().code, ErrorCode::kNotFound);
  ExpectEqual(etcd_.Read(kEpoch), first_);
}

TEST_F(StandbyEtcd, AfterATimeoutItIsAskedAgain) {
  const pid_t pid = EtcdPid();
  ASSERT_GT(pid, 0);
  kill(pid, SIGSTOP);
  // Wait until etcd has really stopped. SIGSTOP first wakes one thread, and the others keep working until that one has
  // run.
  ASSERT_TRUE(test::Eventually([pid] {
    std::string stat;
    std::getline(std::ifstream("/proc/" + std::to_string(pid) + "/stat"), stat);
    return stat.contains(") T ");
  }));
  const Result<Record> second = hasty_.Swap(Next(2));
  kill(pid, SIGCONT);
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().code, ErrorCode::kTimeout);
  // Whether or not etcd executed the swap that timed out, repeating it must yield the same record.
  const Result<Record> again = etcd_.Swap(Next(2));
  ASSERT_TRUE(again) << ToString(again.error());
  EXPECT_GT(again->revision, first_.revision);
  EXPECT_EQ(again->primary, 2u);

  kill(pid, SIGKILL);
  ASSERT_TRUE(test::Eventually([&] { return EtcdPid() != pid && etcd_.Read(kEpoch); }));
  ExpectEqual(etcd_.Read(kEpoch), *again);
}

TEST_F(StandbyEtcd, OneThatHasLostItsDataIsNotStartedAsNew) {
  EXPECT_TRUE(TendEtcd(directory_, 1, first_));
  ASSERT_TRUE(test::Eventually([&] { return !std::filesystem::exists(directory_.path() + "/data/new"); }));
  std::filesystem::remove_all(directory_.path() + "/data/member");
  EXPECT_TRUE(test::Eventually([&] { return EtcdPid() == 0; }));
  EXPECT_EQ(directory_.Look(), EtcdDirectory::State::kNone);
  EXPECT_EQ(TendEtcd(directory_, 1, first_).error().message, "etcd has no data, and the others have no majority");
  EXPECT_EQ(etcd_.Read(kEpoch).error().code, ErrorCode::kUnavailable);
}

TEST_F(StandbyEtcd, ARefusalIsAnError) {
  const auto members = etcd_.AddLearner(EtcdDirectory::Url(EtcdDirectory::Socket::kPeer, 2));
  ASSERT_TRUE(members) << ToString(members.error());
  const Status promoted = etcd_.Promote(std::ranges::find(*members, true, &EtcdMember::learner)->id);
  ASSERT_FALSE(promoted) << "it has never run";
  EXPECT_TRUE(promoted.error().message.contains("learner")) << promoted.error().message;
  EXPECT_FALSE(etcd_.Remove(12345));
}

// etcd 3.5 (Debian 13) marks a refusal only by the HTTP status, without an "error" field. A fake server gives such an
// answer, so that the test does not depend on the installed version.
TEST(StandbyEtcdClient, ARefusalIsKnownByItsStatus) {
  const test::TempDir dir;
  const EtcdDirectory directory(dir.path());
  const auto at = directory.AddressOf(EtcdDirectory::Socket::kClient, 1);
  const Descriptor listener(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  ASSERT_EQ(bind(listener.get(), reinterpret_cast<const sockaddr*>(&at->address), sizeof at->address), 0);
  ASSERT_EQ(listen(listener.get(), 1), 0);
  const std::jthread etcd([&listener] {
    const Descriptor client(accept4(listener.get(), nullptr, nullptr, SOCK_CLOEXEC));
    char question[4096];
    const std::string_view answer = "HTTP/1.0 400 Bad Request\r\n\r\n{\"code\":9, \"message\":\"not in sync\"}";
    EXPECT_GT(read(client.get(), question, sizeof question), 0);
    EXPECT_GT(write(client.get(), answer.data(), answer.size()), 0);
  });
  const Status promoted = EtcdClient(directory, 1, 30s).Promote(2);
  ASSERT_FALSE(promoted);
  EXPECT_EQ(promoted.error().message, "etcd answered \"not in sync\"");
}

TEST_F(StandbyEtcd, ARecordThatHasGoneBackIsPutThereAgain) {
  Record known = Next(2);
  known.revision += 3;
  known.floor = {kTerm, 99};
  ExpectEqual(RestoreRecord(etcd_, known, first_), known);
  ExpectEqual(etcd_.Read(kEpoch), known);
}

TEST_F(StandbyEtcd, TwoMetaserversDoNotShareOne) {
  EXPECT_EQ(TendEtcd(directory_, 3, first_).error().code, ErrorCode::kBusy);
  ExpectEqual(etcd_.Read(kEpoch), first_);
}

}  // namespace
}  // namespace shoal::meta::standby
