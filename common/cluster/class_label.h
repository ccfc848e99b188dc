// The labels of classes of chunkservers, such as "ssd".
#pragma once

#include <string_view>

#include "common/base/result.h"

namespace shoal {

// Fails with kInvalidArgument unless `label` has up to 32 letters, digits, '.', '_' or '-', and begins with a letter or
// digit. "any" and "none" are refused too, as they look like "no class". The empty label is valid, and means no class.
Status CheckClassLabel(std::string_view label);

}  // namespace shoal
