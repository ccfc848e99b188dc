// Tests the file commands that need no mount, such as `shoal ls` and `shoal cp` (tools/cli/files/). Many tests compare
// them with the coreutils, run on a local directory.
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "client/include/shoal/file_system.h"
#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

std::string Replaced(std::string text, const std::string& from, const std::string& to) {
  for (size_t at = 0; (at = text.find(from, at)) != text.npos; at += to.size()) text.replace(at, from.size(), to);
  return text;
}

// All tests share one cluster, which is not mounted. Each test gets a local directory (`here_`) and a directory in the
// cluster (`there_`). Both start with the same sample tree, named "t".
class Files : public testing::Test {
 protected:
  static void SetUpTestSuite() {
    cluster_ = Cluster::Start({.chunkservers = 1, .replicas = 1, .mount = false}).release();
  }
  static void TearDownTestSuite() { delete cluster_; }

  void SetUp() override {
    ASSERT_NE(cluster_, nullptr);
    here_ = own_.path() + "/here";
    there_ = "shoal:/" + std::string(testing::UnitTest::GetInstance()->current_test_info()->name());
    Outcome made = Run(
        "mkdir -p here/t/sub/empty && cd here/t && printf 'one\\ntwo\\nthree\\n' >a.txt && printf 'no newline' >b.txt &&"
        ": >nothing && : >.hidden && head -c 300000 /dev/urandom >sub/random && ln a.txt sub/again.txt &&"
        "ln -s ../a.txt sub/link && chmod 640 b.txt && chmod 750 sub && touch -d '2001-02-03 04:05:06.789' b.txt sub &&"
        "touch -hd '2002-02-02' sub/link && shoal mkdir " +
        there_ + " && shoal cp -r ../t " + there_);
    ASSERT_EQ(made.exit, 0) << made.Text();
    ASSERT_EQ(made.out + made.err, "");
  }

  // Runs a shell script in the test's local temporary directory, with `shoal` on the PATH.
  Outcome Run(const std::string& script) const {
    return Shell(
        "export LC_ALL=C SHOAL_CONFIG='" + cluster_->config() + "' PATH='" + Program("") + "':$PATH; " + script,
        Milliseconds(60000), own_.path());
  }

  // Runs `command` with the local tool and as a `shoal` command, and expects the same output and exit status. An @ in
  // `command` stands for the test's local directory or its directory in the cluster.
  void ExpectSame(const std::string& command) const {
    const Outcome local = Run(Replaced(command, "@", here_)), remote = Run("shoal " + Replaced(command, "@", there_));
    const auto neutral = [&](const std::string& text) {
      return Replaced(Replaced(Replaced(text, here_, "@"), there_, "@"), "shoal ", "");
    };
    EXPECT_EQ(neutral(remote.out), neutral(local.out)) << command;
    EXPECT_EQ(neutral(remote.err), neutral(local.err)) << command;
    EXPECT_EQ(remote.exit, local.exit) << command;
  }

  // Creates the local directory `name` and copies it into the cluster. It holds a small file "a" and a sparse file "b"
  // of 131 MiB, which has only 3 MiB of data so that it is quick to copy.
  void MakeSparseTree(const std::string& name) const {
    Outcome made = Run("mkdir " + name + " && cd " + name +
                       " && echo small >a && for at in 0 70 130; do "
                       "dd if=/dev/urandom of=b bs=1M count=1 seek=$at conv=notrunc status=none; done; "
                       "cd .. && shoal cp -r " +
                       name + " " + there_);
    ASSERT_EQ(made.exit, 0) << made.Text();
  }

  // Returns a listing of the local tree `directory`: names, types, modes, owners, links, file sizes and checksums. If
  // `times` is set, it includes the modification times.
  std::string Tree(const std::string& directory, bool times) const {
    Outcome listed =
        Run("cd " + directory +
            " && find . -type f -printf '%P %s\\n' -o -type d -printf '%P/\\n' | sort && "
            "find . -mindepth 1 -printf '%P %y %m %U:%G %n %l" +
            std::string(times ? " %T@" : "") + "\\n' | sort && find . -type f | sort | xargs -d '\\n' sha256sum");
    EXPECT_EQ(listed.exit, 0) << listed.Text();
    return listed.out;
  }

  static Cluster* cluster_;
  TempDir own_;
  std::string here_, there_;
};
Cluster* Files::cluster_ = nullptr;

TEST_F(Files, CopiesKeepEverything) {
  Outcome copied = Run("cp -a here/t expected && shoal cp -r " + there_ + "/t back");
  EXPECT_EQ(copied.exit, 0) << copied.Text();
  EXPECT_EQ(Tree("back", true), Tree("expected", true));
  if (geteuid() == 0) {
    copied =
        Run("cd here && chown 65534:65534 t/b.txt && chmod 4755 t/b.txt && mkfifo t/pipe && mknod t/null c 1 3 &&"
            "shoal cp -r t " +
            there_ + "/owned && shoal cp -r " + there_ + "/owned owned");
    EXPECT_EQ(copied.exit, 0) << copied.Text();
    EXPECT_EQ(Run("cd here/owned && stat -c '%n %F %u:%g %a %t,%T' *").out,
              Run("cd here/t && stat -c '%n %F %u:%g %a %t,%T' *").out);
  }
  // Three more kinds of copy: a directory's contents into an existing directory, a tree within the cluster, and one
  // file to a new name.
  EXPECT_EQ(Run("mkdir merged && shoal cp -r " + there_ + "/t/. merged").exit, 0);
  EXPECT_EQ(Tree("merged", true), Tree("expected", true));
  EXPECT_EQ(Run("shoal cp -r " + there_ + "/t " + there_ + "/t2 && shoal cp -r " + there_ + "/t2 .").exit, 0);
  EXPECT_EQ(Tree("t2", true), Tree("expected", true));
  EXPECT_EQ(Run("shoal cp " + there_ + "/t/a.txt other && cmp here/t/a.txt other").exit, 0);
}

TEST_F(Files, LooksLikeTheCoreutils) {
  for (const char* command : {"ls @/t",
                              "ls -a @/t",
                              "ls -A @/t",
                              "ls -R @",
                              "ls -r @/t",
                              "ls -d @/t",
                              "ls -S @/t",
                              "ls @/t/a.txt",
                              "ls @/t/*.txt",
                              "ls @/t/sub @/t/b.txt",
                              "ls @/none @/t/sub",
                              "ls @/t/a.txt/x",
                              "cat @/t/a.txt @/t/b.txt",
                              "cat @/none @/t/a.txt",
                              "cat @/t",
                              "cat @/t/sub/link",
                              "tail -n 2 @/t/a.txt",
                              "tail -n +2 @/t/a.txt",
                              "tail -c 5 @/t/a.txt",
                              "tail -c +3 @/t/a.txt",
                              "tail @/t/a.txt @/t/b.txt",
                              "tail -n 0 @/t/a.txt",
                              "tail @/none",
                              "du -b @/t/a.txt",
                              "find @ -name '*.txt' | sort",
                              "find @ -type d | sort",
                              "find @ -type f -size +1k",
                              "find @/t -type f -empty | sort",
                              "find @ -maxdepth 1 | sort",
                              "find @ -mindepth 3 | sort",
                              "find @/t -iname 'A*' | sort",
                              "find @/t -type f -mtime +1000",
                              "find @/none"}) {
    ExpectSame(command);
  }
}

TEST_F(Files, ChangesLikeTheCoreutils) {
  for (const char* command : {"mkdir @/new",
                              "mkdir @/new",
                              "mkdir -p @/p/q/r",
                              "mkdir -p @/p/q",
                              "mkdir @/no/such",
                              "mkdir -m 750 @/m",
                              "mkdir -p @/t/a.txt",
                              "rm @/none",
                              "rm -f @/none",
                              "rm @/t/sub",
                              "mv @/t/a.txt @/renamed",
                              "mv @/renamed @/new",
                              "mv @/none @/x",
                              "mv @/t/sub @/t/b.txt",
                              "mv @/p @/p/q",
                              "mv @/t/b.txt @/t/nothing @/new",
                              "mv @/m @/new @/none",
                              "mv -n @/t/.hidden @/new/b.txt",
                              "rm -r @/t/sub",
                              "rm -d @/m",
                              "rm -d @/new",
                              "rm @/new/noth*"}) {
    ExpectSame(command);
  }
  EXPECT_EQ(Run("shoal cp -r " + there_ + " back").exit, 0);
  EXPECT_EQ(Tree("back", false), Tree("here", false));
}

TEST_F(Files, StandardInputAndOutput) {
  const std::string file = there_ + "/piped";
  Outcome piped = Run("head -c 3000000 /dev/urandom >data && cat data | shoal cp - " + file + " && shoal cat " + file +
                      " | cmp - data && shoal cp " + file + " - | cmp - data && shoal cp " + file +
                      " /dev/stdout | cmp - data && shoal cp <(cat data) " + file +
                      " && shoal cat - <data | cmp - data &&"
                      "shoal cat " +
                      file + " | cmp - data && shoal ls " + there_);
  EXPECT_EQ(piped.exit, 0) << piped.Text();
  EXPECT_EQ(piped.out, "piped\nt\n");  // no temporary file is left
  // `shoal cat` must end when the reader closes the pipe early.
  EXPECT_EQ(Run("shoal cat " + file + " | head -c 4 | wc -c").out, "4\n");
}

TEST_F(Files, PathsAndMachines) {
  const std::string meta = cluster_->Json({"dev", "status", "--dir", cluster_->dir()})["meta"], name = there_.substr(7);
  const std::string key = "--key " + cluster_->dir() + "/cluster.key ";
  for (const std::string& prefix : {std::string("shoal:/"), std::string("shoal:///"), "shoal://" + meta + "/"}) {
    EXPECT_EQ(Run("shoal cat " + prefix + name + "/t/b.txt").out, "no newline") << prefix;
    EXPECT_EQ(Run("shoal stat " + prefix + name + "/t/b.txt").exit, 0) << prefix;
  }
  // shoal://ADDRESS/ and shoal:/ name the same cluster here, so `shoal mv` must move files between the two forms.
  EXPECT_EQ(Run("shoal mv shoal://" + meta + "/" + name + "/t/b.txt shoal:///" + name + "/b && shoal mv shoal:/" +
                name + "/b shoal://" + meta + "/" + name + "/t/b.txt")
                .exit,
            0);
  EXPECT_EQ(Run("unset SHOAL_CONFIG; shoal cat " + key + "shoal://" + meta + "/" + name + "/t/b.txt").out,
            "no newline");
  EXPECT_EQ(Run("shoal ls shoal://127.0.0.1:1/").exit, 3);
  for (const char* wrong : {"ls /tmp", "ls shoal:x", "ls shoal://a:b:c/", "rm t", "mv t shoal:/t", "cp t t2", "cp t",
                            "find shoal:/ -type x", "tail -n x shoal:/t"}) {
    Outcome refused = Run(std::string("shoal ") + wrong);
    EXPECT_EQ(refused.exit, 2) << wrong << refused.Text();
    EXPECT_EQ(refused.out, "") << wrong;
  }
  EXPECT_EQ(Run("shoal rm -r shoal:/").exit, 1);
  auto listed = cluster_->Json({"ls", there_ + "/t/b.txt", there_ + "/none"});
  EXPECT_EQ(listed["schema"], "shoal.ls/1");
  EXPECT_EQ(listed["files"][0]["size_bytes"], 10) << listed.dump();
  EXPECT_EQ(listed["errors"][0]["code"], "NOT_FOUND") << listed.dump();
}

// A copy that is run again resumes where it stopped. A file size limit of 100 MiB kills the first run when it writes
// the last MiB of the sparse file, at offset 130 MiB.
TEST_F(Files, GoesOnWhereItWasInterrupted) {
  ASSERT_NO_FATAL_FAILURE(MakeSparseTree("big"));
  const std::string copy = "shoal cp -r --jobs 1 --json " + there_ + "/big back";
  EXPECT_GT(Run("ulimit -c 0; ulimit -f 102400; " + copy).exit, 128);  // SIGXFSZ
  EXPECT_EQ(Run("ls back").out, "a\n");
  Outcome again = Run(copy);
  EXPECT_EQ(again.exit, 0) << again.Text();
  auto told = nlohmann::json::parse(again.out, nullptr, false);
  EXPECT_EQ(told["files_already_copied"], 1) << again.Text();
  EXPECT_EQ(told["bytes"], 2 << 20) << again.Text();  // the data in the first 64 MiB is not copied again
  EXPECT_EQ(Tree("back", true), Tree("big", true));
  EXPECT_EQ(Run("ls -A back; ls -A | grep shoal").out, "a\nb\n");
  EXPECT_LT(std::stoi(Run("du -k back/b").out), 4000) << "the holes were filled";
  // A partial copy must not be resumed if its source has changed since.
  EXPECT_GT(Run("ulimit -c 0; ulimit -f 102400; shoal cp " + there_ + "/big/b one").exit, 128);
  EXPECT_EQ(Run("touch big/b && shoal cp big/b " + there_ + "/big/b && shoal cp " + there_ +
                "/big/b one && cmp big/b one && ls -A | grep shoal")
                .out,
            "");
  // The earlier copy has finished, so this run resumes nothing. It must copy a changed file even though its size and
  // modification time are the same.
  EXPECT_EQ(Run("printf 'smaLL\\n' >new && touch -r big/a new && cp -p new big/a && shoal cp -r big/. " + there_ +
                "/big && shoal cat " + there_ + "/big/a")
                .out,
            "smaLL\n");
}

// After a power cut, an interrupted copy may have the right names, sizes and times but wrong bytes, so the next run
// must compare the contents. The test fakes this: it damages the copies, and rewrites cp's marker file so that the
// machine seems to have rebooted.
TEST_F(Files, ComparesWhatWasCopiedBeforeAPowerCut) {
  ASSERT_NO_FATAL_FAILURE(MakeSparseTree("cut"));
  const std::string copy = "shoal cp -r --jobs 1 " + there_ + "/cut after";
  EXPECT_GT(Run("ulimit -c 0; ulimit -f 102400; " + copy).exit, 128);  // SIGXFSZ
  Outcome lost =
      Run("mark=$(ls -A | grep shoal-cp) && touch -r $mark time && echo other >$mark && touch -r time $mark && "
          "dd if=/dev/zero of=$(ls after/$mark*) bs=1M count=1 conv=notrunc status=none && "
          "printf 'SMALL\n' >after/a && touch -r cut/a after/a");
  ASSERT_EQ(lost.exit, 0) << lost.Text();
  Outcome again = Run(copy);
  EXPECT_EQ(again.exit, 0) << again.Text();
  EXPECT_EQ(Tree("after", true), Tree("cut", true));
}

TEST_F(Files, ReplacesNothingByALinkToWhatWasNotCopied) {
  Outcome made =
      Run("mkdir links old && head -c 9000 /dev/urandom >links/a && ln links/a links/b && echo one >old/a && "
          "echo two >old/b && shoal cp -r links " +
          there_);
  ASSERT_EQ(made.exit, 0) << made.Text();
  Outcome failed = Run("trap '' XFSZ; ulimit -f 4; shoal cp -r " + there_ + "/links/. old");
  EXPECT_EQ(failed.exit, 1) << failed.Text();
  EXPECT_EQ(Run("cat old/a old/b").out, "one\ntwo\n") << failed.Text();
  EXPECT_EQ(Run("shoal cp -r " + there_ + "/links/. old && cmp old/b links/b && stat -c %h old/b").out, "2\n");
}

TEST_F(Files, FollowsWhatIsAppended) {
  auto fs = FileSystem::Connect({.config_file = cluster_->config()});
  ASSERT_TRUE(fs) << fs.error().message;
  auto follower = Process::Start({"bash", "-c",
                                  "exec 3< <('" + Program("shoal") + "' tail -n 1 -f " + there_ +
                                      "/t/a.txt --config '" + cluster_->config() + "'); read -u 3 first; touch '" +
                                      here_ + "/ready'; read -u 3 second; kill $!; echo $first $second"});
  ASSERT_TRUE(Eventually([&] { return std::filesystem::exists(here_ + "/ready"); }));
  auto file = (*fs)->Open(there_.substr(6) + "/t/a.txt", OpenOptions::Append());
  ASSERT_TRUE(file) << file.error().message;
  ASSERT_TRUE(file->Append("four\n"));
  ASSERT_TRUE(file->Close());
  Outcome followed = follower->Wait(Milliseconds(20000));
  EXPECT_EQ(followed.out, "three four\n") << followed.Text();
}

}  // namespace
}  // namespace shoal::test
