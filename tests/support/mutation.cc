// When this library is preloaded into a Shoal program, it switches off the safeguard that SHOAL_MUTATION names, so that
// a test can check that the loss is noticed. See MUTATED in common/base/fault_point.h.
#include <cstdlib>
#include <cstring>

extern "C" [[gnu::visibility("default")]] bool ShoalMutation(const char* name) {
  const char* wanted = std::getenv("SHOAL_MUTATION");
  return wanted && std::strcmp(wanted, name) == 0;
}
