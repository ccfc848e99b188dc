#include "common/report/user_name.h"

#include <pwd.h>

#include <map>

namespace shoal {

std::string UserName(uint32_t uid) {
  static std::map<uint32_t, std::string> names;  // cached, as each getpwuid reads a file or asks a server
  const auto [name, is_new] = names.try_emplace(uid, std::to_string(uid));
  if (const passwd* user = is_new ? getpwuid(uid) : nullptr) name->second = user->pw_name;
  return name->second;
}

}  // namespace shoal
