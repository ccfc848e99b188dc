// TempDir: a directory for one test.
#pragma once

#include <gtest/gtest.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <string>

namespace shoal::test {

// A new directory below $SHOAL_TEST_DIR (default /tmp). The destructor deletes it, unless the test has failed: then it
// prints the path. Not thread-safe.
class TempDir {
 public:
  TempDir() {
    const char* base = std::getenv("SHOAL_TEST_DIR");
    path_ = std::string(base && *base ? base : "/tmp") + "/shoal-test-XXXXXX";
    if (!mkdtemp(path_.data())) {
      std::fprintf(stderr, "cannot create %s: %s\n", path_.c_str(), std::strerror(errno));
      std::abort();  // going on without the directory could make the test write to an unintended place
    }
  }
  ~TempDir() {
    if (::testing::Test::HasFailure()) {
      std::fprintf(stderr, "The files of the failed test are in %s\n", path_.c_str());
      return;
    }
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  const std::string& path() const { return path_; }
  // Writes a file with this text into the directory; returns its path.
  std::string File(const std::string& name, const std::string& text) const {
    std::string path = path_ + "/" + name;
    std::ofstream(path) << text;
    return path;
  }

 private:
  std::string path_;
};

}  // namespace shoal::test
