// The commands for trash, quotas, clones and snapshots, as people type them into a shell.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

// All tests share one mounted cluster, and each has its own directory, in which its shell scripts run. In a script, $D
// is that directory's path in the cluster, and $OUT is a local directory outside the mount.
class AreasCli : public testing::Test {
 protected:
  static void SetUpTestSuite() { cluster_ = Cluster::Start({.chunkservers = 1, .replicas = 1}).release(); }
  static void TearDownTestSuite() { delete cluster_; }
  void SetUp() override {
    ASSERT_NE(cluster_, nullptr);
    std::filesystem::create_directory(cluster_->Path(name_));
  }

  Outcome Sh(const std::string& script) {
    return Shell("set -eo pipefail; export PATH='" + Program("") + "':$PATH SHOAL_CONFIG='" + cluster_->config() +
                     "' D=/" + name_ + " OUT='" + outside_.path() + "'; exec </dev/null\n" + script,
                 Milliseconds(120000), cluster_->Path(name_));
  }
  std::string Ok(const std::string& script) {
    const Outcome outcome = Sh(script);
    EXPECT_EQ(outcome.exit, 0) << script << "\n" << outcome.Text();
    return outcome.out;
  }
  nlohmann::json Json(const std::string& script) { return nlohmann::json::parse(Ok(script + " --json")); }
  void Says(const std::string& script, const std::string& words, int exit = 0) {
    const Outcome outcome = Sh(script);
    EXPECT_TRUE(outcome.exit == exit && (exit ? outcome.err : outcome.out).contains(words))
        << script << "\nshould say: " << words << "\n"
        << outcome.Text();
  }
  // Runs the shell command that follows `lead` in `text`, up to the end of that line, and expects it to succeed.
  void Follow(const std::string& text, const std::string& lead) {
    ASSERT_TRUE(text.contains(lead)) << text;
    const size_t begin = text.find(lead) + lead.size();
    Ok(text.substr(begin, text.find('\n', begin) - begin));
  }

  static inline Cluster* cluster_ = nullptr;
  const std::string name_ = testing::UnitTest::GetInstance()->current_test_info()->name();
  TempDir outside_;
};

TEST_F(AreasCli, TrashKeepsATreeAsOneLine) {
  Says("shoal trash list .", "Trash is off");
  EXPECT_NE(Json("mkdir cache; shoal trash off cache")["directory"], "") << "stored before any trash was on";
  Says("touch lost; rm lost; shoal undelete lost", "shoal trash on", 1);
  Says("shoal trash on . --keep '2 weeks'", "14d");
  Ok("mkdir -p tree/sub; echo one > tree/a; echo three > tree/sub/b; cp -a tree $OUT; rm -r tree");
  auto list = Json("shoal trash list .");
  ASSERT_EQ(list["entries"].size(), 1u) << list;
  EXPECT_EQ(list["entries"][0]["path"], "tree");
  EXPECT_EQ(list["entries"][0]["names"], 4);
  EXPECT_EQ(list["entries"][0]["bytes"], 10);
  EXPECT_EQ(Json("shoal trash list . --all")["entries"].size(), 4u);
  EXPECT_EQ(Json("shoal trash list tree/sub")["names"], 2);
  EXPECT_GE(Json("shoal df")["trash_bytes"], 10);
  Says("shoal undelete tree/", "4 names");
  Ok("diff -r tree $OUT/tree");

  Says("rm tree/a; echo new > tree/a; shoal undelete tree/a", "--to", 1);
  Says("shoal undelete tree/a --to old --before yesterday", "shoal trash list", 1);
  Ok("shoal undelete tree/a --to old --since '1 hour ago'");
  EXPECT_EQ(Ok("cat old tree/a"), "one\nnew\n");
  Says("rm old; shoal trash off .", "shoal trash empty");
  EXPECT_EQ(Json("rm tree/a; shoal trash empty .")["names"], 1);
  EXPECT_EQ(Json("shoal trash list .")["names"], 0);
}

TEST_F(AreasCli, EveryFormOfAPathLeadsToTheSameFile) {
  Ok("shoal trash on .; mkdir -p a/b; echo x > a/b/f; ln -s $PWD/a $OUT/link; ln -s $PWD/a/b inner");
  for (const std::string path : {"a/b/f", "$PWD/a//b/./f", "a/../a/b/f", "$OUT/link/b/f", "inner/f", "shoal:$D/a/b/f",
                                 "$D/a/b/f", "shoal://$(sed -n 's/^meta *= *//p' $SHOAL_CONFIG)$D/a/b/f"})
    Ok("rm -r a/b; shoal undelete " + path + "; test -s a/b/f");
  Ok("(cd a/b; rm -r ../b; shoal undelete .); test -s a/b/f");
  Ok("rm inner; env -u SHOAL_CONFIG shoal undelete inner; shoal clone inner second; test -L second");
}

TEST_F(AreasCli, MountsOfSubdirectories) {
  Ok("mkdir -p 'sub dir/x' \"$OUT/m m\"; echo old > 'sub dir/x/f'; shoal snapshot create . s; shoal trash on .");
  Ok("shoal mount -o nosharecache \":$D/sub dir\" \"$OUT/m m\"");
  Ok("cd \"$OUT/m m\"; rm -r x; shoal undelete x; echo new > x/f; shoal restore x/f --from s; grep old x/f");
  // Renames the mounted directory, and creates a new one under its old name. Emptying the trash through the mount must
  // not touch the new directory's trash, whether or not the mount follows the rename.
  Ok("mv 'sub dir' moved; mkdir 'sub dir'; touch 'sub dir/other'; rm 'sub dir/other'");
  Sh("shoal trash empty \"$OUT/m m\"");
  Ok("shoal undelete 'sub dir/other'");
  Ok("shoal umount \"$OUT/m m\"");
}

TEST_F(AreasCli, WrongInputChangesNothing) {
  Ok("shoal trash on . --keep 3d; shoal quota set . --size 1G; touch gone; shoal snapshot create . s; rm gone");
  Ok("echo x > f; mkdir -p \"..$OUT\"");
  const std::string state =
      "ls -A . .snapshots; shoal trash list .; shoal snapshot schedule .; shoal quota show . --json | grep max_";
  const std::string before = Ok(state);
  for (const std::string wrong : {"trash on . --keep 7",
                                  "trash on . --keep=-1d",
                                  "trash on . --keep ''",
                                  "trash empty",
                                  "trash empty ''",
                                  "quota set .",
                                  "quota set . --size 2G --files many",
                                  "quota set . --size 99999PB",
                                  "snapshot create . ''",
                                  "snapshot delete .",
                                  "snapshot delete .snapshots",
                                  "snapshot delete .snapshots/s/gone",
                                  "snapshot diff . s s s",
                                  "snapshot schedule . --every 1 --keep 1d",
                                  "snapshot schedule . --every 1h",
                                  "snapshot schedule . --every 30d --keep 1h",
                                  "snapshot schedule . --off --every 1h",
                                  "restore .",
                                  "restore .snapshots --from s",
                                  "restore .snapshots/t --from s",
                                  "undo . --user root",
                                  "undo . --user 'no one' --since 1h",
                                  "undo . --user root --since tomorrow",
                                  "undelete gone --to ''",
                                  "undelete gone --since 1h --before 2h",
                                  "clone f",
                                  "clone shoal:f g"})
    Says("shoal " + wrong, "next:", 2);
  for (const std::string wrong :
       {"trash on f", "trash list typo", "trash empty typo/..", "trash empty .snapshots/s", "quota set typo --size 1G",
        "quota remove .snapshots/s", "snapshot create . s", "snapshot create . a/b", "snapshot delete . s typo",
        "snapshot rename . s ..", "restore . --from typo", "clone f f", "clone typo g", "undelete gone --to typo/g"})
    Says("shoal " + wrong, "next:", 1);
  // These are local paths outside any mount, but the cluster has the same paths. Each command must fail and suggest the
  // shoal:/ form, instead of acting on the cluster's path.
  for (const std::string wrong : {"trash empty $D", "trash empty /", "snapshot delete $D s", "restore $D --from s",
                                  "undo $D --user root --since now", "quota set $OUT --size 1G", "clone f $OUT/f"})
    Says("shoal " + wrong, "did you mean shoal:/", 1);
  EXPECT_EQ(Ok(state), before);
}

TEST_F(AreasCli, QuotasAreSetShownAndLifted) {
  Says("shoal quota show .", "no quota");
  auto quota = Json("mkdir q; head -c 3000 /dev/zero > q/f; shoal quota set q --size '5 TB' --files 1M")["quotas"][0];
  EXPECT_EQ(quota["max_bytes"], 5ull << 40);
  EXPECT_EQ(quota["max_files"], 1'000'000);
  EXPECT_EQ(quota["used_bytes"], 3000);
  Says("touch q/g; shoal quota show q", " in ");
  Says("shoal quota show", "shoal:/" + name_ + "/q");
  EXPECT_EQ(Json("shoal quota set . --size 4000 >&2; shoal df q")["available_bytes"], 1000);
  EXPECT_EQ(Json("shoal quota show q/f")["quotas"].size(), 2u);
  Says("shoal quota set q --size 1k", "over its limit");
  for (const std::string target : {"shoal:$D/q/h", "q/i"})
    Says("shoal cp shoal:$D/q/f " + target, "Disk quota exceeded", 1);
  Says("shoal clone q/f q/j", "shoal quota show", 1);
  quota = Json("shoal quota set q --size unlimited")["quotas"][0];
  EXPECT_TRUE(quota["max_bytes"].is_null());
  EXPECT_EQ(quota["max_files"], 1'000'000);
  Says("shoal quota remove q", "still applies");
  EXPECT_EQ(Json("shoal quota remove q")["removed"], false);
}

TEST_F(AreasCli, DuOfAQuotaEqualsTheWalk) {
  Ok("mkdir -p q/in; shoal trash on q; shoal quota set q --size unlimited; shoal quota set q/in --size 1T");
  Ok("cd q; seq 9999 > f; ln f g; ln -s f l; mkfifo p; truncate -s 1G in/sparse; seq 99 > in/f; mkdir d{1..30}");
  Ok("shoal snapshot create q s; seq 999 >> q/f; rmdir q/d1");
  for (const std::string what : {"shoal:$D/q", "-b shoal:$D/q", "-b shoal:$D/q/in shoal:$D/q",
                                 "-b shoal:$D/q shoal:$D/q/f", "-b shoal:$D/q/.snapshots/s"})
    EXPECT_EQ(Json("shoal du -s " + what)["total_bytes"], Json("shoal du " + what)["total_bytes"]) << what;
  const auto listings = [] { return cluster_->Metric("metaserver", "shoal_metaserver_calls_total", "READ_DIR"); };
  const double before = listings();
  ASSERT_GT(before, 0);
  Ok("shoal du -s shoal:$D/q");
  EXPECT_EQ(listings(), before);
}

TEST_F(AreasCli, MvCopiesBetweenQuotas) {
  Ok("mkdir -p q tree/sub; seq 9999 > tree/sub/f; ln tree/sub/f tree/g; ln -s g tree/l; cp -a tree $OUT");
  Says("shoal quota set q --size 1k; shoal mv shoal:$D/tree shoal:$D/q", "Disk quota exceeded", 1);
  EXPECT_EQ(Ok("diff -r tree $OUT/tree; ls -A q"), "");
  Ok("shoal quota set q --size 1M; shoal mv shoal:$D/tree shoal:$D/q");
  EXPECT_EQ(Ok("diff -r q/tree $OUT/tree; test q/tree/g -ef q/tree/sub/f; ls -A; ls -A q"), "q\ntree\n");
}

TEST_F(AreasCli, SnapshotsAreListedComparedAndRead) {
  Ok("mkdir d; echo old > d/f; touch gone; shoal snapshot create . one; echo newer > d/f; rm gone; mkdir made");
  EXPECT_EQ(Ok("shoal snapshot diff . | sort"), "added     ./made/\nmodified  ./d/f\nremoved   ./gone\n");
  Ok("shoal snapshot rename . " + Json("shoal snapshot create .")["name"].get<std::string>() + " two");
  EXPECT_EQ(Json("shoal snapshot diff d one two")["changes"].size(), 1u);
  EXPECT_EQ(Json("shoal snapshot diff .snapshots/two")["changes"].size(), 0u);
  EXPECT_EQ(Json("shoal snapshot list d/.snapshots")["snapshots"][1]["inherited"], true);
  EXPECT_EQ(Ok("shoal __complete restore gone --from ''"), "one\ntwo\n");
  EXPECT_EQ(Ok("shoal __complete snapshot rename shoal : $D ''"), "one\ntwo\n");

  EXPECT_EQ(Ok("shoal ls shoal:$D/.snapshots"), "one\ntwo\n");
  EXPECT_EQ(Ok("shoal cat \"shoal:$D/d/.snapshots/*/f\""), "old\nnewer\n");
  Says("shoal find shoal:$D/.snapshots -name gone", "/.snapshots/one/gone");
  EXPECT_EQ(Json("shoal stat .snapshots/one/d/f")["size_bytes"], 4);
  Ok("shoal df .snapshots/one/d; shoal cp -r shoal:$D/.snapshots/one $OUT/one; shoal clone .snapshots/one cloned");
  Ok("diff -r cloned $OUT/one; shoal cp shoal:$D/.snapshots/one/d/f shoal:$D/d/f; grep old d/f");
  Says("shoal mv shoal:$D/.snapshots/one/d shoal:$D/e", "Read-only", 1);

  Says("shoal snapshot create made own; shoal rm -r shoal:$D/made", "has snapshots", 1);
  Says("shoal snapshot delete d one", "above", 1);
  Ok("shoal snapshot delete . one one; shoal snapshot delete .snapshots/two/");
  Says("shoal snapshot list .", "no snapshot");
}

TEST_F(AreasCli, Schedules) {
  EXPECT_EQ(Json("shoal snapshot schedule .")["on"], false);
  Says("shoal snapshot schedule . --every 1h30m --keep 2w", "every 1h30m, and kept for 14d");
  Says("shoal snapshot schedule . --every daily", "every 1d, and kept for 14d");
  Says("mkdir d; shoal snapshot schedule d", "every 1d");
  EXPECT_EQ(Json("shoal snapshot schedule . --off >&2; shoal snapshot schedule .")["on"], false);
}

TEST_F(AreasCli, AShorterKeepDeletesOnlyByForce) {
  Ok("shoal trash on .; touch f; rm f; shoal trash on . --keep 1h; shoal snapshot schedule . --every 1s --keep 1h");
  ASSERT_TRUE(Eventually([&] { return Json("shoal snapshot list .")["snapshots"].size() > 2; }));
  Says("shoal trash on . --keep 1s", "would delete 1 name", 1);
  Says("shoal snapshot schedule . --keep 1s", "--force", 1);
  Ok("shoal undelete f; shoal snapshot schedule . --keep 1s --force; shoal snapshot schedule . --off");
}

TEST_F(AreasCli, ARestoreSaysHowToReverseIt) {
  Ok("mkdir d; echo old > d/f; shoal snapshot create . s; echo newer > d/f; touch d/added; cp -a d $OUT");
  Says("shoal restore d --from s --dry-run", "remove    d/added");
  const std::string said = Ok("diff -r d $OUT/d; shoal restore d --from s; diff -r d .snapshots/s/d");
  Says("shoal restore d --from s", "Nothing to restore");
  Follow(said, "To reverse this: ");
  Ok("diff -r d $OUT/d; rm -r d");
  Follow(Sh("shoal undelete d/added").err, "a snapshot has it: ");
  Says("test -e d/added; shoal restore .snapshots/s/d/f; grep old d/f", "remove it again");
}

TEST_F(AreasCli, UndoRevertsOneUser) {
  const std::string since = Json("echo old > f; shoal snapshot create .")["created"];
  const std::string undo = "shoal undo . --since " + since + " --user ";
  Says("echo newer > f; " + undo + "54321", "Nothing to undo");
  EXPECT_EQ(Json(undo + "$(id -u) --dry-run")["reverted"], 1);
  Follow(Ok("grep newer f; " + undo + "$(id -u); grep old f"), "To reverse this: ");
  EXPECT_EQ(Ok("cat f"), "newer\n");
  Says("shoal undo . --user root --since yesterday", "shoal snapshot list", 1);
}

TEST_F(AreasCli, OddNamesStayText) {
  const std::string odd = "N=$'-a \\'b\\' $(c)*\\n\\e[2J\\xe9'; ";
  const std::string said = Ok(odd + R"sh(mkdir -- "$N"; shoal trash on .; shoal quota set --size 1G -- "$N"
    touch -- "$N/$N"; shoal snapshot create -- "$N" 'my {} $x'; rm -- "$N/$N"
    shoal trash list .; shoal snapshot diff -- "$N"; shoal quota show; shoal df -- "$N")sh");
  EXPECT_EQ(said.find_first_of("\x1b\xe9"), said.npos) << said;
  EXPECT_FALSE(said.contains("*\n")) << said;
  EXPECT_TRUE(Json("shoal trash list .")["entries"][0].contains("path_b64"));
  Follow(said, "To go back to it: ");
  Ok(odd + "shoal clone -- \"$N/$N\" copy; test -f copy");
}

}  // namespace
}  // namespace shoal::test
