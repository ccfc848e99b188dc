// Folds the names of a removed tree into one row.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/include/shoal/areas.h"

namespace shoal::cli {

// A removed name, with the totals of itself and of what is folded into it. A plain value.
struct TrashRow {
  TrashEntry entry;
  uint64_t names = 0, bytes = 0;
};

// Takes entries in the order of ListTrash, in which a directory normally follows what was in it. Its memory grows with
// the rows, not with the names. One thread.
class TrashRows {
 public:
  // `fold`: it goes into the row of its directory.
  void Add(const TrashEntry& entry, bool fold);
  // The oldest first. Every name counts in exactly one.
  std::vector<TrashRow> Take();

 private:
  std::vector<TrashRow> rows_;
  std::map<std::string, TrashRow> waiting_;  // for the directory with this path
};

}  // namespace shoal::cli
