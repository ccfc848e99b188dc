// The version of this program.
#pragma once

namespace shoal {

// Returns the version as tools/version prints it: "1.2.3" for a release, "1.2.3+g1a2b3c4" for a build between releases.
const char* Version();

}  // namespace shoal
