#include "common/base/held_file.h"

#include <fcntl.h>

#include <filesystem>
#include <map>
#include <mutex>

namespace shoal {
namespace {

struct HeldFiles {
  std::mutex mutex;                          // guards what follows
  std::map<std::string, std::string> names;  // by path
};

HeldFiles& Held() {
  static auto* held = new HeldFiles();  // threads may ask while the process ends
  return *held;
}

// Where a link leads that leaves its directory: the way there may be covered, too.
std::filesystem::path FollowOut(const std::filesystem::path& file) {
  std::error_code error;
  const std::filesystem::path link = std::filesystem::read_symlink(file, error);  // empty: it is none
  if (link.empty() || (link.is_relative() && *link.begin() != "..")) return file;
  std::filesystem::path end = std::filesystem::canonical(file, error);
  return error ? file : end;
}

}  // namespace

void HoldFile(const std::string& path) {
  const std::filesystem::path file = FollowOut(path);
  const int directory = open(file.parent_path().c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (directory < 0) return;
  HeldFiles& held = Held();
  std::lock_guard lock(held.mutex);
  // The kernel goes from such a link to the directory itself, and not by its path (symlink(7), "Magic links").
  held.names[path] = "/proc/self/fd/" + std::to_string(directory) + "/" + file.filename().string();
}

std::string HeldPath(const std::string& path) {
  HeldFiles& held = Held();
  std::lock_guard lock(held.mutex);
  const auto found = held.names.find(path);
  return found == held.names.end() ? path : found->second;
}

}  // namespace shoal
