#include "common/base/held_file.h"

#include <fcntl.h>

#include <cstdlib>
#include <filesystem>
#include <map>

#include "common/base/mutex.h"

namespace shoal {
namespace {

constexpr std::string_view kOwnDescriptors = "/proc/self/fd/";

struct HeldFiles {
  Mutex mutex;                               // guards what follows
  std::map<std::string, std::string> names;  // original path -> path through /proc/self/fd
};

HeldFiles& Held() {
  static auto* held = new HeldFiles();  // never freed, as threads may use it while the process exits
  return *held;
}

// If `file` is a symbolic link that leads out of its directory, returns its final target, because a later mount could
// hide the target's directory too. Otherwise returns `file`.
std::filesystem::path FollowOut(const std::filesystem::path& file) {
  std::error_code error;
  const std::filesystem::path link = std::filesystem::read_symlink(file, error);  // empty if not a link
  if (link.empty() || (link.is_relative() && *link.begin() != "..")) return file;
  std::filesystem::path end = std::filesystem::canonical(file, error);
  return error ? file : end;
}

std::string HeldVariable(const char* what, size_t index) { return "_SHOAL_HELD_" + (what + std::to_string(index)); }

}  // namespace

void HoldFile(const std::string& path) {
  if (HeldPath(path) != path) return;
  const std::filesystem::path file = FollowOut(path);
  const int directory = open(file.parent_path().c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return;
  HeldFiles& held = Held();
  const MutexLock lock(held.mutex);
  // The kernel resolves /proc/self/fd/N straight to the open directory, not through its path (symlink(7), "Magic
  // links").
  held.names[path] = std::string(kOwnDescriptors) + std::to_string(directory) + "/" + file.filename().string();
}

std::string HeldPath(const std::string& path) {
  HeldFiles& held = Held();
  const MutexLock lock(held.mutex);
  const auto found = held.names.find(path);
  return found == held.names.end() ? path : found->second;
}

void BequeathHeldFiles() {
  size_t index = 0;
  for (const auto& [path, name] : Held().names) {
    fcntl(std::stoi(name.substr(kOwnDescriptors.size())), F_SETFD, 0);
    setenv(HeldVariable("PATH", index).c_str(), path.c_str(), 1);
    setenv(HeldVariable("NAME", index++).c_str(), name.c_str(), 1);
  }
}

void InheritHeldFiles() {
  for (size_t index = 0;; ++index) {
    const char* path = std::getenv(HeldVariable("PATH", index).c_str());
    const char* name = std::getenv(HeldVariable("NAME", index).c_str());
    if (!path || !name) return;
    Held().names[path] = name;
  }
}

}  // namespace shoal
