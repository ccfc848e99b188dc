#include "metaserver/db/advice.h"

#include <fmt/format.h>

#include "common/base/printable.h"

namespace shoal::meta {
namespace {

std::string DataDirectoryOf(const std::string& db) {
  return Quoted(db.ends_with("/db") ? db.substr(0, db.size() - 3) : db);
}

}  // namespace

std::string HowToRestore(const std::string& db) {
  return fmt::format("restore a backup: shoal meta restore BACKUP --to {} --move-aside", DataDirectoryOf(db));
}

std::string HowToRepair(const std::string& db) {
  return fmt::format("repair it with a backup: shoal meta repair BACKUP --dir {}", DataDirectoryOf(db));
}

}  // namespace shoal::meta
