// Who runs this process, for the record of administrative changes.
#pragma once

#include <string>

namespace shoal {

// Returns the user of this process: "ann", "root for ann" under sudo, or "uid 1234" if /etc/passwd lacks the user. It
// asks no name service, which could hang. Thread-safe.
const std::string& ProcessUser();

}  // namespace shoal
