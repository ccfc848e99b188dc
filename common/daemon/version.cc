#include "common/daemon/version.h"

namespace shoal {

// The installed programs link shoal_version in its place. Tests don't, so that a new commit relinks none of them.
[[gnu::weak]] const char* Version() { return "unversioned"; }

}  // namespace shoal
