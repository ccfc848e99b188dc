// Where the sources and the build are. Only paths.cc is compiled with them, so that ccache finds the other objects from
// any checkout.
#pragma once

#include <string>

namespace shoal::test {

std::string SourceDir();
std::string BuildDir();

}  // namespace shoal::test
