#include "common/files.h"

#include <gtest/gtest.h>

#include <typeinfo>

namespace shoal {
namespace {

// With the same name the linker gives it the public class's destructor, wherever its own is not inlined.
TEST(Files, AnOpenFileHasOtherSymbolsThanThePublicFile) { EXPECT_STRNE(typeid(File).name(), "N5shoal4FileE"); }

}  // namespace
}  // namespace shoal
