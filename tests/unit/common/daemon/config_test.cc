#include "common/daemon/config.h"

#include <gtest/gtest.h>
#include <stdlib.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "common/base/ini.h"
#include "common/daemon/help.h"
#include "tests/support/temp_dir.h"

namespace shoal {
namespace {

// A program with one option of each kind, as the tests below use it. One test's; one thread.
class OptionsTest : public testing::Test {
 protected:
  OptionsTest() {
    char name[] = "/tmp/shoal-config-XXXXXX";
    int fd = mkstemp(name);
    close(fd);
    file_ = name;
    for (const char* variable : {"T_CONFIG", "T_META", "T_COPIES"}) unsetenv(variable);
  }
  ~OptionsTest() override { unlink(file_.c_str()); }

  Result<ParseOutcome> Parse(std::vector<std::string> arguments) {
    options_ = std::make_unique<Options>("prog", "A program.", "T_");
    options_->ConfigFile("");
    options_->Text("meta", &meta, "Where", "HOST");
    options_->Text("key", &key, "A file that is read", "FILE");
    options_->Number("copies", &copies, "How many", 1, 9);
    options_->Size("capacity", &capacity, "How large");
    options_->Time("grace", &grace, "How long");
    options_->Flag("f,foreground", &foreground, "Stay");
    options_->List("data", &data, "Directories", "DIR");
    options_->List("peers", &peers, "Others", "HOST:PORT");
    options_->List("words", &words, "Added up", "WORD", true);
    options_->Choice("level", &level, {"info", "debug"}, "Level");
    options_->CommandLineOnly(true);
    options_->Text("pid", &pid, "Not in files");
    options_->KnownInFile("elsewhere");
    options_->Argument("PATH", &path, "What", false);
    return options_->Parse(arguments);
  }
  std::string ErrorOf(std::vector<std::string> arguments) {
    auto outcome = Parse(std::move(arguments));
    return outcome ? "no error" : outcome.error().message;
  }
  void Write(const std::string& text) { std::ofstream(file_) << text; }

  std::string file_, meta = "default", level = "info", key, pid, path;
  uint32_t copies = 3;
  uint64_t capacity = 0;
  Duration grace = 10s;
  bool foreground = false;
  std::vector<std::string> data, words, peers;
  std::unique_ptr<Options> options_;
};

// The error does not advise 0, which means no limit for some rates, never for others, and is refused for rebalancing.
TEST(RateOption, TakesAutoInAnyCaseAndAdvisesIt) {
  std::optional<uint64_t> rate = 1;
  const auto parse = [&rate](const std::string& value) {
    Options options("prog", "A program.", "T_");
    options.Rate("rate", &rate, "How fast");
    const auto outcome = options.Parse(std::vector<std::string>{"--rate", value});
    return outcome ? std::string() : outcome.error().message;
  };
  EXPECT_EQ(parse("AUTO"), "");
  EXPECT_FALSE(rate.has_value());
  const std::string error = parse("fast");
  EXPECT_TRUE(error.contains("'fast' is not a rate: write 10MiB/s or 1GiB/s, or auto")) << error;
}

TEST_F(OptionsTest, FlagBeatsEnvironmentBeatsFileBeatsDefault) {
  ASSERT_TRUE(Parse({}));
  EXPECT_EQ(meta, "default");
  EXPECT_FALSE(options_->Given("meta"));
  Write("# a comment\n\nmeta = from-file\ncopies=5\n");
  ASSERT_TRUE(Parse({"--config", file_}));
  EXPECT_EQ(meta, "from-file");
  EXPECT_EQ(copies, 5u);
  EXPECT_EQ(options_->SourceOf("meta"), file_ + ":3");
  setenv("T_META", "from-environment", 1);
  ASSERT_TRUE(Parse({"--config", file_}));
  EXPECT_EQ(meta, "from-environment");
  ASSERT_TRUE(Parse({"--config", file_, "--meta=from-flag"}));
  EXPECT_EQ(meta, "from-flag");
  EXPECT_EQ(options_->SourceOf("meta"), "--meta");
}

TEST_F(OptionsTest, AListThatAddsTakesAllSourcesTheFileFirst) {
  Write("words = a, b\ndata = x\n");
  ASSERT_TRUE(Parse({"--config", file_, "--words=c", "--data=y"}));
  EXPECT_EQ(words, (std::vector<std::string>{"a", "b", "c"}));
  EXPECT_EQ(data, std::vector<std::string>{"y"});
}

TEST_F(OptionsTest, ARelativeFileCountsFromTheConfigurationsDirectory) {
  const test::TempDir etc, here;
  const std::string config = etc.path() + "/prog.conf";
  etc.File("prog.conf", "key = secret.key\n");
  const std::filesystem::path before = std::filesystem::current_path();
  std::filesystem::current_path(here.path());
  ASSERT_TRUE(Parse({"--config", config}));
  EXPECT_EQ(key, etc.path() + "/secret.key") << "the one to create";
  here.File("secret.key", "");
  ASSERT_TRUE(Parse({"--config", config}));
  EXPECT_EQ(key, etc.path() + "/secret.key") << "never the one in the working directory";
  ASSERT_TRUE(Parse({"--config", config, "--key", "other.key"}));
  EXPECT_EQ(key, "other.key") << "on the command line";
  std::filesystem::current_path(etc.path());
  ASSERT_TRUE(Parse({"--config", "prog.conf"}));
  EXPECT_EQ(key, "secret.key");
  std::filesystem::current_path(before);
}

TEST_F(OptionsTest, TheFileIsFoundByItsVariable) {
  Write("copies = 7\n");
  setenv("T_CONFIG", file_.c_str(), 1);
  ASSERT_TRUE(Parse({}));
  EXPECT_EQ(copies, 7u);
  EXPECT_EQ(options_->config_path(), file_);
}

TEST_F(OptionsTest, EveryKindOfValue) {
  Write(
      "data = /a\ndata = /b, /c\nforeground = yes\ncapacity = 1.5GiB\ngrace = 5m\nmeta = \"quoted # \\\"x\\\" \"\nelsewhere = 1\n");
  ASSERT_TRUE(Parse({"--config", file_, "some/path"}));
  EXPECT_EQ(data, (std::vector<std::string>{"/a", "/b", "/c"}));
  EXPECT_TRUE(foreground);
  EXPECT_EQ(capacity, 3ull << 29);
  EXPECT_EQ(grace, 5min);
  EXPECT_EQ(meta, "quoted # \"x\" ");
  EXPECT_EQ(path, "some/path");
  data.clear();
  ASSERT_TRUE(Parse({"--data", "/x", "-f", "--data=/y", "p"}));
  EXPECT_EQ(data, (std::vector<std::string>{"/x", "/y"}));
  EXPECT_EQ(path, "p");
}

TEST_F(OptionsTest, UnknownFlagsNameTheNearest) {
  EXPECT_EQ(ErrorOf({"--capasity", "1"}), "unknown flag --capasity: did you mean --capacity?");
  EXPECT_EQ(ErrorOf({"--qqqqqqq=1"}), "unknown flag --qqqqqqq");
  EXPECT_NE(ErrorOf({"--meta"}).find("--meta"), std::string::npos);
  EXPECT_EQ(ErrorOf({"a", "b"}), "unexpected argument 'b'");
}

TEST_F(OptionsTest, WrongValuesNameTheirSource) {
  EXPECT_EQ(ErrorOf({"--copies", "10"}), "--copies: '10' is not a number from 1 to 9");
  EXPECT_EQ(ErrorOf({"--level", "loud"}), "--level: 'loud' is not one of: info, debug");
  Write("meta = x\ncapacity = much\n");
  EXPECT_EQ(ErrorOf({"--config", file_}).find(file_ + ":2: 'much' is not a size"), 0u);
  setenv("T_COPIES", "none", 1);
  EXPECT_EQ(ErrorOf({}).find("T_COPIES: 'none'"), 0u);
}

TEST_F(OptionsTest, BadFilesAreErrorsWithTheirLine) {
  Write("meta = x\ncapasity = 3\n");
  EXPECT_EQ(ErrorOf({"--config", file_}), file_ + ":2: unknown key 'capasity': did you mean 'capacity'?");
  Write("meta = x\nwhat is this\n");
  EXPECT_EQ(ErrorOf({"--config", file_}), file_ + ":2: 'what is this' is not of the form 'key = value'");
  Write("[section]\n");
  EXPECT_EQ(ErrorOf({"--config", file_}).find(file_ + ":1: sections"), 0u);
  Write("meta = x\nmeta = y\n");
  EXPECT_EQ(ErrorOf({"--config", file_}), file_ + ":2: 'meta' is already set in line 1");
  Write("pid = 3\n");  // stands on the command line only
  EXPECT_EQ(ErrorOf({"--config", file_}).find(file_ + ":1: unknown key 'pid'"), 0u);
  Write(std::string("meta = x\0y\n", 11));
  EXPECT_NE(ErrorOf({"--config", file_}).find("binary"), std::string::npos);
  Write("meta = \"no end\n");
  EXPECT_EQ(ErrorOf({"--config", file_}).find(file_ + ":1: the closing quote"), 0u);
  EXPECT_NE(ErrorOf({"--config", "/nonexistent/x.conf"}).find("/nonexistent/x.conf"), std::string::npos);
  EXPECT_NE(ErrorOf({"--config", "/tmp"}).find("/tmp"), std::string::npos);
}

TEST_F(OptionsTest, FilesAsEditorsSaveThem) {
  Write(
      "\xef\xbb\xbf"
      "META = m1\r\n\r\n\tCopies\t=\t5\r\nlevel =\xc2\xa0"
      "Debug\xc2\xa0\r\nforeground = YES");
  auto outcome = Parse({"--config", file_});
  ASSERT_TRUE(outcome) << outcome.error().message;
  EXPECT_EQ(meta, "m1");
  EXPECT_EQ(copies, 5u);
  EXPECT_EQ(level, "debug");
  EXPECT_TRUE(foreground);
}

TEST_F(OptionsTest, CommentsStandBehindWhatCanHoldNone) {
  Write(
      "copies = 4  # four\ncapacity = 2GiB # all\ngrace = 5m\t#\npeers = m1:7600, m2:7600  # office\n"
      "meta = \"x # y\" # quoted\ndata = /a #1, /b\nforeground = yes # stay\n");
  auto outcome = Parse({"--config", file_});
  ASSERT_TRUE(outcome) << outcome.error().message;
  EXPECT_EQ(copies, 4u);
  EXPECT_EQ(capacity, 2ull << 30);
  EXPECT_EQ(grace, 5min);
  EXPECT_EQ(peers, (std::vector<std::string>{"m1:7600", "m2:7600"}));
  EXPECT_EQ(meta, "x # y");
  EXPECT_EQ(data, (std::vector<std::string>{"/a #1", "/b"}));  // a directory may have that name
  EXPECT_TRUE(foreground);
}

TEST_F(OptionsTest, WhatIsNoTextSaysHowToSaveIt) {
  Write(std::string("\xff\xfem\0e\0", 6));
  EXPECT_EQ(ErrorOf({"--config", file_}), "--config: " + file_ + " is in UTF-16: save it as UTF-8");
  Write("# of m1\rmeta = m1\rcopies = 2\r");
  EXPECT_EQ(ErrorOf({"--config", file_}).find(file_ + ":1: a carriage return without a newline"), 0u);
  Write("meta = x\ncapacity = 1,5G\n");
  const std::string error = ErrorOf({"--config", file_});
  EXPECT_EQ(error.find(file_ + ":2: '1,5G' is not a size"), 0u);
  EXPECT_NE(error.find("1.5G"), std::string::npos);
}

TEST_F(OptionsTest, HelpShowsEveryOptionAndEndsTheProgram) {
  testing::internal::CaptureStdout();
  auto outcome = Parse({"--help"});
  std::string help = testing::internal::GetCapturedStdout();
  ASSERT_TRUE(outcome);
  EXPECT_FALSE(outcome->run);
  EXPECT_EQ(outcome->exit_code, 0);
  for (const char* shown : {"--config FILE", "--capacity SIZE", "-f, --foreground", "(default: default)", "PATH"}) {
    EXPECT_NE(help.find(shown), std::string::npos) << shown;
  }
}

TEST_F(OptionsTest, RequiredArgumentsAreRequired) {
  std::vector<std::string> rest;
  std::string first;
  Options options("p", "s");
  options.Argument("FIRST", &first, "", true);
  options.Arguments("REST", &rest, "", false);
  auto missing = options.Parse({});
  ASSERT_FALSE(missing);
  EXPECT_EQ(missing.error().message, "FIRST is missing");
  ASSERT_TRUE(options.Parse({"a", "b", "c"}));
  EXPECT_EQ(first, "a");
  EXPECT_EQ(rest, (std::vector<std::string>{"b", "c"}));
}

TEST_F(OptionsTest, TheExampleOfAFileIsOne) {
  ASSERT_TRUE(Parse({}));
  setenv("SHOAL_HELP", "config", 1);
  std::string example = options_->Help(), plain;
  unsetenv("SHOAL_HELP");
  EXPECT_NE(example.find("\n# How many\n#copies = 3\n"), std::string::npos) << example;
  EXPECT_EQ(example.find("pid"), std::string::npos) << "that may stand on the command line only";
  for (size_t i = 0; i < example.size(); ++i) {
    if (example[i] != '#' || example[i + 1] == ' ') plain += example[i];
  }
  plain.replace(plain.find("= SIZE"), 6, "= 1GiB");
  Write(plain);  // nothing commented out
  auto outcome = Parse({"--config", file_});
  ASSERT_TRUE(outcome) << outcome.error().message << "\n" << plain;
  EXPECT_EQ(copies, 3u);
  EXPECT_EQ(grace, 10s);
  EXPECT_EQ(level, "info");
}

TEST_F(OptionsTest, HelpForManualPagesAndShells) {
  ASSERT_TRUE(Parse({}));
  setenv("SHOAL_HELP", "man8", 1);
  std::string page = options_->Help();
  setenv("SHOAL_HELP", "complete", 1);
  std::string lines = options_->Help();
  unsetenv("SHOAL_HELP");
  EXPECT_TRUE(page.starts_with(".TH \"PROG\" 8 ")) << page;
  EXPECT_NE(page.find(".TP\n\\fB\\-f\\fR, \\fB\\-\\-foreground\\fR\nStay\n"), std::string::npos) << page;
  EXPECT_NE(lines.find("--level\tinfo|debug\tLevel: info, debug\n"), std::string::npos) << lines;
  EXPECT_NE(lines.find("\nPATH\tPATH\tWhat\n"), std::string::npos) << lines;
  EXPECT_EQ(ManText(".a\n'b\\"), "\\&.a\n\\&\\(aqb\\e");
}

}  // namespace
}  // namespace shoal
