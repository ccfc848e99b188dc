// Putting a new state in the place of a metaserver's old one.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "common/base/result.h"
#include "metaserver/db/state_files.h"

namespace shoal::meta {

class StateDb;

// Makes a new database, has `fill` write it, and gives it the place of the one in `dir`, which is kept under the name
// that is returned ("": there was none). Everything is durable when it returns; before that the directory has either
// what it had, or (for an instant) nothing that a metaserver would start on, or the new state. Who calls it holds the
// lock of the directory. The files of the new one have numbers above `newest_file`.
Result<std::string> ReplaceState(const StateFiles& files, const std::string& dir,
                                 const std::function<Status(StateDb&)>& fill, uint64_t newest_file = 0);

// Its two steps. The first makes the new database, durably, beside the one in `dir`, which may still be in use.
Status PrepareState(const StateFiles& files, const std::string& dir, const std::function<Status(StateDb&)>& fill,
                    uint64_t newest_file);
Result<std::string> SwitchState(Files& files, const std::string& dir);

// The database in `dir`, or what it was until a replacement that was interrupted; "": none.
Result<std::string> StateThatGoes(Files& files, const std::string& dir);

}  // namespace shoal::meta
