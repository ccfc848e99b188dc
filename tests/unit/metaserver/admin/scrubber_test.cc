// Tests the metadata scrubber, which rereads the metaserver's database in the background to find damage.
#include <fstream>

#include "common/proto/events.pb.h"
#include "metaserver/db/metadata_scrubber.h"
#include "tests/support/eventually.h"
#include "tests/support/flip_bit.h"
#include "tests/unit/metaserver/names.h"

namespace shoal::meta {
namespace {

namespace stdfs = std::filesystem;

class ScrubberTest : public ::testing::Test {
 protected:
  // Creates a database whose largest LevelDB table, `table`, has several blocks.
  void SetUp() override {
    h.options.scrub_rate = 1 << 30;
    h.options.scrub_every = 50ms;
    h.Start();
    for (int i = 0; i < 300; ++i) ASSERT_TRUE(fs.Create(kRoot, "file" + std::to_string(i)));
    h.Restart();
    for (const auto& entry : stdfs::directory_iterator(h.options.data_dir + "/db")) {
      if (entry.path().extension() == ".ldb" && (table.empty() || entry.file_size() > stdfs::file_size(table)))
        table = entry.path();
    }
    ASSERT_GT(stdfs::file_size(table), 20'000u);
  }
  void Flip() { test::FlipBit(table, stdfs::file_size(table) / 2); }
  pb::MetadataScrub Look() {
    pb::MetadataScrub scrub;
    h.parts().scrubber.Fill(&scrub);
    return scrub;
  }
  Harness h;
  Names fs{h};
  std::string table;
};

TEST_F(ScrubberTest, DamageIsFoundAndRememberedAndForgottenWhenItIsGone) {
  ASSERT_TRUE(test::Eventually([&] { return Look().progress().last_ended_ns() != 0; }));
  EXPECT_EQ(Look().damage_size(), 0);
  Flip();
  ASSERT_TRUE(test::Eventually([&] { return Look().damage_size() == 1; }));
  EXPECT_NE(Look().damage(0).find(table), std::string::npos) << Look().damage(0);
  EXPECT_TRUE(test::Eventually(
      [&] { return h.metrics().Text().find("shoal_metaserver_metadata_damaged_files 1\n") != std::string::npos; }));
  // After a restart, known damage must be reported again without waiting for the next scan of all tables.
  h.options.scrub_every = 1h;
  h.Restart();
  ASSERT_TRUE(test::Eventually([&] { return Look().damage_size() == 1; }));
  Flip();
  h.Restart();
  ASSERT_TRUE(test::Eventually([&] { return Look().progress().last_ended_ns() != 0; }));
  EXPECT_EQ(Look().damage_size(), 0);
}

TEST(MetadataScrubPositionTest, IsReadAsItWasWritten) {
  MetadataScrubPosition position{.cluster = "c1",
                                 .incarnation = 4,
                                 .table = 12,
                                 .pass_started_ns = 5,
                                 .last_started_ns = 1,
                                 .last_ended_ns = 2,
                                 .last_errors = 3,
                                 .damaged = {7, 9}};
  auto read = MetadataScrubPosition::Decode(position.Encode());
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(read->Encode(), position.Encode());
  EXPECT_EQ(read->damaged, position.damaged);
  EXPECT_EQ(read->cluster, "c1");
  EXPECT_EQ(read->incarnation, 4u);
  position.damaged.clear();
  EXPECT_TRUE(MetadataScrubPosition::Decode(position.Encode()));
  EXPECT_FALSE(MetadataScrubPosition::Decode("shoal metadata scrub\n"));
  EXPECT_FALSE(MetadataScrubPosition::Decode(""));
}

}  // namespace
}  // namespace shoal::meta
