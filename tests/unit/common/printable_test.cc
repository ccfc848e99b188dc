// File names can hold any bytes. Tests how they are escaped for terminals, logs, shells, JSON and /metrics.
#include "common/base/printable.h"

#include <gtest/gtest.h>

#include "common/base/metrics.h"

namespace shoal {
namespace {

TEST(PrintableTest, OnlyWholeCharactersAreUtf8) {
  for (const char* good : {"", "a", "\xc3\xa9", "\xe2\x82\xac", "\xf0\x9f\x90\x9f", "caf\xc3\xa9"}) {
    EXPECT_TRUE(IsUtf8(good)) << good;
  }
  // Invalid UTF-8, in order: Latin-1, a truncated sequence, two overlong ones, a surrogate, a code point above
  // U+10FFFF, and a lone continuation byte.
  for (const char* bad :
       {"caf\xe9", "\xe2\x82", "\xc0\xaf", "\xe0\x80\xaf", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xbf"}) {
    EXPECT_FALSE(IsUtf8(bad)) << AsUtf8(bad);
  }
}

TEST(PrintableTest, NothingReachesATerminalButText) {
  EXPECT_EQ(Printable("caf\xc3\xa9"), "caf\xc3\xa9");
  EXPECT_EQ(Printable("caf\xe9 \xc3\xa9"), "caf\\xe9 \xc3\xa9");
  EXPECT_EQ(Printable("a\nb\x1b[2J\x7f"), "a\\x0ab\\x1b[2J\\x7f");
  EXPECT_EQ(Printable("\xc2\x9b"
                      "2J"),
            "\\xc2\\x9b2J")
      << "some terminals take U+009B for ESC [";
  EXPECT_EQ(PrintableLines("a\nb\r\n"), "a\nb\\x0d\n");
  EXPECT_EQ(AsUtf8("a\n\xff\"\\"), "a\n\\xff\"\\");
}

TEST(PrintableTest, AWordIsTakenByAShellAsItIs) {
  EXPECT_EQ(Quoted("/a/b-1.txt"), "/a/b-1.txt");
  EXPECT_EQ(Quoted(""), "''");
  EXPECT_EQ(Quoted("a b"), "'a b'");
  EXPECT_EQ(Quoted("=ls"), "'=ls'");
  EXPECT_EQ(Label("name", "\x1b\n"), R"(name="\\x1b\n")");
  EXPECT_EQ(Quoted("it's"), "'it'\\''s'");
  EXPECT_EQ(Quoted("a\\\n'"), "$'a\\\\\\x0a\\''");
}

// Label values must be escaped as the Prometheus text format requires:
// https://prometheus.io/docs/instrumenting/exposition_formats/#comments-help-text-and-type-information
TEST(PrintableTest, ALabelHoldsAnything) {
  EXPECT_EQ(Label("directory", "/data"), "directory=\"/data\"");
  EXPECT_EQ(Label("directory", "/a\"b\\c\nd"), "directory=\"/a\\\"b\\\\c\\nd\"");
  EXPECT_EQ(Label("directory", "/caf\xe9"), "directory=\"/caf\\\\xe9\"") << "the page is UTF-8";
  Metrics metrics;
  metrics.counter("shoal_test_total", "Help", Label("directory", "/a\"\n\"b")).Add(3);
  EXPECT_NE(metrics.Text().find("shoal_test_total{directory=\"/a\\\"\\n\\\"b\"} 3\n"), std::string::npos)
      << metrics.Text();
}

}  // namespace
}  // namespace shoal
