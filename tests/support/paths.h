// Returns the source and build directories. Only paths.cc is compiled with these paths, so that ccache can reuse all
// other object files across checkouts.
#pragma once

#include <string>

namespace shoal::test {

std::string SourceDir();
std::string BuildDir();

}  // namespace shoal::test
