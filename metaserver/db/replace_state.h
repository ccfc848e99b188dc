// Replaces a metaserver's database with a new one.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "common/base/result.h"
#include "metaserver/db/state_files.h"

namespace shoal::meta {

class StateDb;

// Creates a database, has `fill` write it, and swaps it in for the one in `dir`. Returns the path to which the old one
// was moved, or "" if there was none. All is durable on return. A crash leaves the old database, the new one, or (in a
// brief window) a directory on which no metaserver will start. The new files get numbers above `newest_file`. The
// caller must hold the directory's lock.
Result<std::string> ReplaceState(const StateFiles& files, const std::string& dir,
                                 const std::function<Status(StateDb&)>& fill, uint64_t newest_file = 0);

// The two steps of ReplaceState. PrepareState durably creates the new database beside the one in `dir`, which may still
// be in use. SwitchState swaps them.
Status PrepareState(const StateFiles& files, const std::string& dir, const std::function<Status(StateDb&)>& fill,
                    uint64_t newest_file);
Result<std::string> SwitchState(Files& files, const std::string& dir);

// Returns the path of the database in `dir` or, after an interrupted replacement, of the one that was moved aside.
// Returns "" if there is none.
Result<std::string> StateThatGoes(Files& files, const std::string& dir);

}  // namespace shoal::meta
