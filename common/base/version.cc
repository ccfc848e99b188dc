#include "common/base/version.h"

namespace shoal {

// A weak default, which the installed programs override by linking shoal_version. Tests keep the default, so that a new
// commit does not relink them.
[[gnu::weak]] const char* Version() { return "unversioned"; }

}  // namespace shoal
