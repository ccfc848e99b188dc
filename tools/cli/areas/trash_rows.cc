#include "tools/cli/areas/trash_rows.h"

#include <algorithm>

namespace shoal::cli {
namespace {

std::string RelativeParent(const std::string& path) {
  return path.contains('/') ? path.substr(0, path.rfind('/')) : "";
}

void AddTotals(const TrashRow& from, TrashRow* to) {
  to->names += from.names;
  to->bytes += from.bytes;
}

}  // namespace

void TrashRows::Add(const TrashEntry& entry, bool fold) {
  TrashRow row{entry, 1, entry.info.type == FileType::kRegular ? entry.info.size : 0};
  if (entry.info.type == FileType::kDirectory) {
    if (const auto below = waiting_.extract(entry.path)) AddTotals(below.mapped(), &row);
  }
  if (!fold) return rows_.push_back(std::move(row));
  TrashRow& above = waiting_[RelativeParent(entry.path)];
  above.entry = entry;
  AddTotals(row, &above);
}

// `waiting_` still holds the totals of entries that found no row for their directory: either the directory was listed
// before them (as they are in different trashes), or it was not listed at all. Adds those totals to the nearest
// ancestor's row, or makes a row for the directory.
std::vector<TrashRow> TrashRows::Take() {
  std::map<std::string, size_t> directories;
  for (size_t i = 0; i < rows_.size(); ++i) {
    if (rows_[i].entry.info.type == FileType::kDirectory) directories[rows_[i].entry.path] = i;
  }
  for (auto& [path, row] : waiting_) {
    std::string top = path;
    while (!top.empty() && !directories.contains(top)) top = RelativeParent(top);
    if (!top.empty()) {
      AddTotals(row, &rows_[directories[top]]);
      continue;
    }
    row.entry.path = path;
    row.entry.info.type = FileType::kDirectory;
    row.entry.replaced = false;
    directories[path] = rows_.size();
    rows_.push_back(std::move(row));
  }
  waiting_.clear();
  std::ranges::stable_sort(rows_, {}, [](const TrashRow& row) { return row.entry.removed; });
  return std::move(rows_);
}

}  // namespace shoal::cli
