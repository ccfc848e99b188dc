// Summarizes the trash entries of a removed tree as one row of `shoal trash list`.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/include/shoal/areas.h"

namespace shoal::cli {

// One row of a trash listing: a removed entry, with totals that include the entries merged into it.
struct TrashRow {
  TrashEntry entry;
  uint64_t names = 0, bytes = 0;
};

// Merges trash entries into rows. Expects the order of ListTrash, in which a directory normally follows its contents.
// Memory use grows with the number of rows, not of entries. Not thread-safe.
class TrashRows {
 public:
  // Adds an entry. With `fold`, it is counted in its parent directory's row instead of getting its own.
  void Add(const TrashEntry& entry, bool fold);
  // Returns the rows, oldest removal first. Each added entry is counted in exactly one row.
  std::vector<TrashRow> Take();

 private:
  std::vector<TrashRow> rows_;
  // By directory path, the totals of entries that are to be merged into that directory's row once it is added.
  std::map<std::string, TrashRow> waiting_;
};

}  // namespace shoal::cli
