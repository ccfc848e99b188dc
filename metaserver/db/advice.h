// What an operator is told to do about damaged metadata.
#pragma once

#include <string>

namespace shoal::meta {

// The way back from a state that can't be opened or read, as the end of an error's message. `db`: its directory.
std::string HowToRestore(const std::string& db);
// The same where only parts of it can't be read, or tables are missing.
std::string HowToRepair(const std::string& db);

}  // namespace shoal::meta
