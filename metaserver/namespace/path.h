// Paths of several names.
#pragma once

#include <string_view>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// What "a/b" is, from the root; the caller must be allowed to look there.
Result<InodeId> ResolvePath(View& view, std::string_view path);

}  // namespace shoal::meta
