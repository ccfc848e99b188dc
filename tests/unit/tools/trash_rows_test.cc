#include "tools/cli/areas/trash_rows.h"

#include <gtest/gtest.h>

namespace shoal::cli {
namespace {

// Adds `paths` to a trash listing, and returns its rows as "path names bytes;". A path that ends in a slash is a
// directory, and each file has ten bytes. Entries below the top level are counted in their directory's row.
std::string FoldedRows(const std::vector<std::string>& paths) {
  TrashRows rows;
  for (const std::string& path : paths) {
    TrashEntry entry;
    entry.path = path.substr(0, path.find_last_not_of('/') + 1);
    entry.info.type = path.ends_with('/') ? FileType::kDirectory : FileType::kRegular;
    entry.info.size = 10;
    rows.Add(entry, entry.path.contains('/'));
  }
  std::string text;
  for (const TrashRow& row : rows.Take())
    text += row.entry.path + " " + std::to_string(row.names) + " " + std::to_string(row.bytes) + ";";
  return text;
}

TEST(TrashRows, EachRemovalOfAPathHasItsOwnTotals) {
  EXPECT_EQ(FoldedRows({"a/b/f", "a/b/", "a/g", "a/", "f", "a/h", "a/"}), "a 4 20;f 1 10;a 2 10;");
}

TEST(TrashRows, NamesOutOfOrderStillCount) {
  EXPECT_EQ(FoldedRows({"a/b/", "a/", "a/b/f"}), "a 3 10;");
  EXPECT_EQ(FoldedRows({"a/b/f", "a/g"}), "a 2 20;");
}

}  // namespace
}  // namespace shoal::cli
