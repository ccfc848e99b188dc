// Who runs this process, for the record of administrative changes.
#pragma once

#include <string>

namespace shoal {

// "ann", "root for ann" under sudo, or "uid 1234" if /etc/passwd lacks the user. It asks no name service, which could
// hang. Any thread.
const std::string& ProcessUser();

}  // namespace shoal
