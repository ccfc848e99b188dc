#include "common/os/process_user.h"

#include <pwd.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>

namespace shoal {
namespace {

std::string LocalUserName(uid_t uid) {
  std::string name = "uid " + std::to_string(uid);
  FILE* file = std::fopen("/etc/passwd", "re");
  if (!file) return name;
  std::array<char, 4096> line{};
  passwd entry{}, *found = nullptr;
  while (fgetpwent_r(file, &entry, line.data(), line.size(), &found) == 0) {
    if (entry.pw_uid != uid) continue;
    name = entry.pw_name;
    break;
  }
  (void)std::fclose(file);
  return name;
}

}  // namespace

const std::string& ProcessUser() {
  static const char* const sudoer = std::getenv("SUDO_USER");
  // Never destroyed: a library's threads may connect while the program exits.
  static const auto* const user =
      new std::string(LocalUserName(geteuid()) + (sudoer ? std::string(" for ") + sudoer : ""));
  return *user;
}

}  // namespace shoal
