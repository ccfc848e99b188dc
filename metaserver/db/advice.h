// What an operator is told to do about damaged metadata.
#pragma once

#include <string>

namespace shoal::meta {

// Returns advice to restore a backup, for the end of an error message about a database that can't be opened or read.
// `db` is the database's directory.
std::string HowToRestore(const std::string& db);
// Returns advice to repair the database in the directory `db` from a backup, for when only parts of it are unreadable
// or tables are missing.
std::string HowToRepair(const std::string& db);

}  // namespace shoal::meta
