// The labels of classes of chunkservers, such as "ssd".
#pragma once

#include <string_view>

#include "common/base/result.h"

namespace shoal {

// kInvalidArgument, unless it has up to 32 letters, digits, '.', '_' or '-', and begins with a letter or digit. "any"
// and "none" are refused too, as they read like no class. Empty means no class, and is fine.
Status CheckClassLabel(std::string_view label);

}  // namespace shoal
