#include "metaserver/namespace/ancestors.h"

#include <bit>

namespace shoal::meta {

Result<bool> WalkUp(View& view, When when, InodeId directory,
                    FunctionRef<bool(InodeId, const pb::InodeRecord&)> visit) {
  InodeId mark;  // Brent's cycle detection, so that damaged metadata can't hang the server
  for (uint64_t depth = 1; directory != mark; ++depth) {
    TRY_ASSIGN(const pb::InodeRecord* record,
               when == When::kNow ? view.GetInode(directory) : view.GetBefore<pb::InodeRecord>(InodeKey(directory)));
    if (!record) return false;
    if (!visit(directory, *record) || directory == kRootInode) return true;
    if (std::has_single_bit(depth)) mark = directory;
    directory = InodeId(record->parent());
  }
  return false;
}

Result<bool> IsWithin(View& view, InodeId directory, InodeId top) {
  bool within = false;
  TRY(WalkUp(view, When::kNow, directory, [&](InodeId id, const pb::InodeRecord& record) {
    within = id == top;
    return !within && record.nlink() > 0;
  }));
  return within;
}

}  // namespace shoal::meta
