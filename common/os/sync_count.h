// Counts the syncs of any kind that this process has asked the operating system for through files.h.
#pragma once

#include "common/base/metrics.h"

namespace shoal {

inline Counter syncs_of_process;

}  // namespace shoal
