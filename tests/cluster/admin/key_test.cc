// Tests the output, key files and error messages of `shoal key create`, `install` and `client`. No cluster runs.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

class Key : public testing::Test {
 protected:
  std::string File(const std::string& name) { return own_.path() + "/" + name; }
  // Runs `shoal key WORDS`, with the file `input` as standard input.
  Outcome Run(const std::string& words, const std::string& input = "/dev/null") {
    return Shell(Program("shoal") + " key " + words + " < " + input);
  }
  // Expects `shoal key WORDS` to exit with `exit`, and to print exactly this error message and "next:" hint.
  void Refuses(const std::string& words, int exit, const std::string& message, const std::string& next,
               const std::string& input = "/dev/null") {
    Outcome outcome = Run(words, input);
    EXPECT_EQ(outcome.exit, exit) << words;
    EXPECT_EQ(outcome.err,
              "shoal key " + words.substr(0, words.find(' ')) + ": " + message + "\n  next: " + next + "\n");
  }
  TempDir own_;
};

constexpr const char* kHow = "ssh HOST cat /etc/shoal/cluster.key | shoal key install (HOST: one that has the key)";

TEST_F(Key, OneFileForAllMachines) {
  const std::string first = File("first"), second = File("second");
  Outcome made = Run("create " + first + " --meta 10.0.0.1 --plain 10.0.0.0/24");
  EXPECT_EQ(made.exit, 0) << made.Text();
  EXPECT_EQ(made.out, "Created " + first + ".\nOn every other machine of the cluster, run:\n  ssh 10.0.0.1 cat " +
                          first + " | shoal key install\n");
  const std::string text = ReadFile(first);
  EXPECT_EQ(text.substr(64), "\nmeta = 10.0.0.1:7600\nplain = 10.0.0.0/24\n");
  // `key install` must accept a key with Windows line endings.
  ASSERT_EQ(Shell("sed 's/$/\\r/' " + first + " > " + File("dos")).exit, 0);
  Outcome installed = Run("install " + second, File("dos"));
  EXPECT_EQ(installed.exit, 0) << installed.Text();
  EXPECT_EQ(installed.out, "Saved " + second + ".\nThe metaserver is at 10.0.0.1:7600.\n");
  EXPECT_EQ(ReadFile(second), text);
  struct stat st {};
  ASSERT_EQ(stat(second.c_str(), &st), 0);
  EXPECT_EQ(st.st_mode & 0777, 0600u);
  EXPECT_EQ(Run("install " + second, first).exit, 0);  // installing the same key again succeeds
}

TEST_F(Key, RefusalsSayWhatToType) {
  const std::string ours = File("ours"), theirs = File("theirs"), help = "shoal key create --help";
  ASSERT_EQ(Run("create " + ours).exit, 0);
  ASSERT_EQ(Run("create " + theirs + " --meta m1:7700").exit, 0);
  EXPECT_EQ(ReadFile(ours).size(), 65u);
  Refuses(
      "install " + ours, 1, ours + " is the key of another cluster",
      "check which machine the key came from. Only if this machine is to leave its cluster, stop its servers, and run this again with --replace",
      theirs);
  EXPECT_EQ(Run("install --replace " + ours, theirs).exit, 0);
  EXPECT_EQ(ReadFile(ours), ReadFile(theirs));
  Refuses("install " + ours, 1, "no key came on standard input", kHow);
  Refuses(
      "install " + ours, 1,
      "what came on standard input is not a cluster key (64 hexadecimal digits): copy it again from another server of "
      "the cluster",
      kHow, "/etc/hostname");
  Refuses("create " + ours, 1, "cannot create the cluster key " + ours + ": File exists",
          "name another file, or move the old key away: keys are never overwritten");
  Refuses("create --meta m1: x", 2, "--meta 'm1:': 'm1:' is not HOST[:PORT]: the port is missing", help);
  Refuses("create x --meta ''", 2, "--meta: the address is missing", help);
  Refuses("create --meta 127.0.0.1 x", 2,
          "--meta 127.0.0.1: other machines don't find this one there: give its address in their network ('ip address' "
          "lists it), or its name",
          help);
  Refuses("create --meta m1 --plain office x", 2,
          "--plain: 'office' is not a network such as 10.0.0.0/24: an IP address must come first", help);
}

TEST_F(Key, RightsThatAreNotClearAreRefused) {
  const std::string help = "shoal key client --help";
  Refuses("client laptop --until 03/04/2027", 2,
          "--until '03/04/2027' is 2027-04-03 or 2027-03-04: write the one that you mean", help);
  Refuses("client laptop --squash nobody-here", 2,
          "--squash 'nobody-here': this machine knows no user 'nobody-here': write the number", help);
  Refuses("client laptop --squash", 2, "--squash needs a value: USER[:GROUP]", help);
  // An empty value, as from an unset shell variable, must be refused rather than taken to mean "no restriction".
  Refuses("client laptop --squash ''", 2, "--squash '': the user is missing", help);
  Refuses("client laptop --until ''", 2, "--until '' is no date: write 2027-06-30, 30 June 2027 18:00, 90d or 2 weeks",
          help);
}

}  // namespace
}  // namespace shoal::test
