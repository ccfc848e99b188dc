#include "tests/support/paths.h"

namespace shoal::test {

std::string SourceDir() { return SHOAL_SOURCE_DIR; }
std::string BuildDir() { return SHOAL_BUILD_DIR; }

}  // namespace shoal::test
