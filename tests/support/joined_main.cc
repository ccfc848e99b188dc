// The main function of a program that holds all tests of a folder (join.cmake). Called by the name of one of them, it
// leaves out the sources of the others; by any other name, it leaves out nothing.
#include <gtest/gtest.h>

#include <filesystem>
#include <iostream>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>

// Generated: lines of "NAME SOURCE", the source's path from the top of the tree.
extern const char* shoal_test_owners;

namespace {

// The names of the programs that the file's tests belong to.
std::set<std::string> OwnersOf(std::string_view file) {
  std::set<std::string> owners;
  std::istringstream lines(shoal_test_owners);
  for (std::string name, source; lines >> name >> source;) {
    if (file.ends_with("/" + source)) owners.insert(name);
  }
  return owners;
}

// GoogleTest prints its filter, after it has applied it. This puts the user's back in between.
class FilterRestorer : public testing::EmptyTestEventListener {
 public:
  explicit FilterRestorer(std::string filter) : filter_(std::move(filter)) {}
  void OnTestProgramStart(const testing::UnitTest&) override { GTEST_FLAG_SET(filter, filter_); }

 private:
  std::string filter_;
};

}  // namespace

int main(int argc, char** argv) {
  const std::string name = std::filesystem::path(argv[0]).filename();
  testing::InitGoogleTest(&argc, argv);
  testing::UnitTest& all = *testing::UnitTest::GetInstance();

  std::string others;
  bool has_own = false;
  for (int s = 0; s < all.total_test_suite_count(); ++s) {
    const testing::TestSuite& suite = *all.GetTestSuite(s);
    for (int t = 0; t < suite.total_test_count(); ++t) {
      const testing::TestInfo& test = *suite.GetTestInfo(t);
      const std::string full_name = std::string(suite.name()) + "." + test.name();
      const std::set<std::string> owners = OwnersOf(test.file());
      if (owners.empty()) {
        std::cerr << full_name << " would never run: move it from " << test.file() << " into a *_test.cc\n";
        return 1;
      }
      if (owners.contains(name)) {
        has_own = true;
      } else {
        others += ":" + full_name;
      }
    }
  }
  if (has_own && !others.empty()) {
    const std::string filter = GTEST_FLAG_GET(filter);
    GTEST_FLAG_SET(filter, filter + (filter.contains('-') ? "" : "-") + others);
    all.listeners().Append(new FilterRestorer(filter));
  }
  return RUN_ALL_TESTS();
}
