// Tests the formatting of reports for users and their scripts: JSON, tables and the status text.
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "common/base/clock.h"
#include "common/proto/events.pb.h"
#include "common/proto/standby.pb.h"
#include "common/report/event.h"
#include "common/report/json.h"
#include "common/report/standbys.h"
#include "common/report/status.h"
#include "common/report/values.h"

namespace shoal {
namespace {

using Json = nlohmann::ordered_json;

TEST(StandbyReportTest, MetaserversWithTheSameNameFailSeparately) {
  pb::StandbyStatusResponse status;
  for (const auto state : {pb::MemberStatus::PRIMARY, pb::MemberStatus::IN_SYNC, pb::MemberStatus::IN_SYNC}) {
    pb::MemberStatus* member = status.add_members();
    member->mutable_member()->set_name("localhost");
    member->set_state(state);
  }
  EXPECT_EQ(WhyOneFailureStops(status), "");
  status.mutable_members(2)->set_state(pb::MemberStatus::AWAY);
  EXPECT_EQ(WhyOneFailureStops(status), "etcd would have no majority");
}

TEST(JsonTextTest, IdsAreThereAsText) {
  const uint64_t inode = (uint64_t{33} << 48) + 1;  // above 2^53, so a JSON parser that uses doubles would round it
  const Json answer =
      Json::parse(JsonText({{"inode", inode}, {"id", 3}, {"files", Json::array({{{"chunk", inode}}})}}));
  EXPECT_EQ(answer["inode"], inode) << "as it always was";
  EXPECT_EQ(answer["inode_text"], "9288674231451649");
  EXPECT_EQ(answer["files"][0]["chunk_text"], "9288674231451649");
  EXPECT_FALSE(answer.contains("id_text")) << "a server's number is small";
  EXPECT_EQ(Json::parse(JsonText({{"id", inode}}))["id_text"], "9288674231451649");
}

TEST(JsonTextTest, NamesThatAreNotUtf8AreThereAsBytes) {
  Json put;
  PutName(put, "path", "/caf\xe9");
  const Json answer =
      Json::parse(JsonText({{"text", "lost: /caf\xe9"}, {"name", "caf\xe9"}, {"found", {"\xff"}}, {"put", put}}));
  EXPECT_EQ(answer["text"], "lost: /caf\\xe9");
  EXPECT_FALSE(answer.contains("text_b64"));
  EXPECT_EQ(answer["name"], "caf\\xe9");
  EXPECT_EQ(FromBase64(answer["name_b64"]), "caf\xe9");
  EXPECT_EQ(answer["found"][0], "\\xff");
  EXPECT_FALSE(answer["put"].contains("path"));
  EXPECT_EQ(GetName(answer["put"], "path"), "/caf\xe9");
  for (const char* text : {"", "a", "ab", "abc", "\xff\xfe\xfd\xfc"}) EXPECT_EQ(FromBase64(Base64(text)), text);
}

TEST(TableTest, ACellIsOneLine) {
  Table table({"name", ">n"});
  table.Row({"a\nb\xff", "1"});
  EXPECT_EQ(table.Text(), "name        n\na\\x0ab\\xff  1\n");
}

class StatusTextTest : public ::testing::Test {
 protected:
  std::string Line(const std::string& begin) {
    const std::string text = StatusText(top);
    const size_t at = text.find("\n" + begin);
    return at == text.npos ? text : text.substr(at + 13, text.find('\n', at + 1) - at - 13);
  }
  pb::TopResponse top;
  pb::Overview& overview = *top.mutable_overview();
};

TEST_F(StatusTextTest, RecoverySaysWhatIsLeftAndWhatItWaitsFor) {
  EXPECT_EQ(Line("recovery"), "idle");
  pb::Progress& recovery = *overview.mutable_recovery();
  recovery.set_done(25);
  recovery.set_left(75);
  recovery.set_bytes_per_second(1 << 20);
  recovery.set_left_ms(29'100);
  EXPECT_NE(Line("recovery").find("25 of 100 missing copies made, 1.0 MiB/s, 30s left"), std::string::npos)
      << Line("recovery");
  recovery.Clear();
  recovery.set_waiting(3);
  overview.mutable_status()->set_chunks_unavailable(3);
  EXPECT_EQ(Line("recovery"), "waiting: 3 chunks have no copy that can be read now");
  recovery.set_waiting(4);
  EXPECT_EQ(Line("recovery"), "waiting for another chunkserver with free space: 4 chunks are short of copies");
}

TEST_F(StatusTextTest, HealingSaysWhatItsTimeRestsOn) {
  pb::HealEstimate& heal = *overview.mutable_heal();
  heal.set_server("a");
  heal.set_bytes(1 << 30);
  heal.set_seconds(5400);
  heal.set_disks(48);
  heal.set_disk_bytes_per_second(40 << 20);
  EXPECT_EQ(Line("healing"), "losing a (1.0 GiB) would take 1h30m to heal, assuming 40.0 MiB/s on each of 48 disks");
  heal.set_measured(true);
  EXPECT_TRUE(Line("healing").ends_with("at the measured 40.0 MiB/s on each of 48 disks"));
  heal.set_replicas_per_second(900);
  EXPECT_TRUE(Line("healing").ends_with("at the measured 900 replicas a second"));
  heal.set_copy_rate(1 << 20);
  EXPECT_TRUE(Line("healing").ends_with("at the copy-rate of 1.0 MiB/s"));
  heal.set_obstacle("too few other servers");
  EXPECT_EQ(Line("healing"), "losing a (1.0 GiB) would not heal by itself: too few other servers");
}

TEST_F(StatusTextTest, TheFiguresOfSpaceAddUp) {
  pb::ClusterStatusResponse& status = *overview.mutable_status();
  status.set_capacity_bytes(100 << 20);
  status.set_used_bytes(10 << 20);
  status.set_other_bytes(25 << 20);
  status.set_free_bytes(60 << 20);
  status.set_filled_bytes((100 << 20) / 95 * 35);
  EXPECT_EQ(
      Line("space"),
      "100.0 MiB = 10.0 MiB used by Shoal + 25.0 MiB by other files + 60.0 MiB free (36.8% full) + 5.0 MiB reserved");
}

TEST_F(StatusTextTest, TheCareOfTheMetadata) {
  EXPECT_EQ(StatusText(top).find("metadata  "), std::string::npos);
  pb::BackupState& backups = *overview.mutable_backups();
  EXPECT_EQ(Line("metadata  "), "not backed up automatically");
  backups.set_directory("/backup");
  EXPECT_EQ(Line("metadata  "), "no backup yet");
  backups.set_newest_ns(WallClock() - 3'600'500'000'000);
  backups.set_newest_bytes(2048);
  overview.mutable_metadata_scrub()->mutable_progress()->set_last_ended_ns(WallClock() - 60'500'000'000);
  EXPECT_EQ(Line("metadata  "), "last backup 1h ago (2.0 KiB), verified 1m ago");
}

}  // namespace
}  // namespace shoal
