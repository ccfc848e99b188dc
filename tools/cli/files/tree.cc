#include "tools/cli/files/tree.h"

namespace shoal::cli {

std::string NameOf(const std::string& path) {
  const size_t last = path.find_last_not_of('/');
  if (last == path.npos) return "";
  const size_t slash = path.rfind('/', last);
  const size_t begin = slash == path.npos ? 0 : slash + 1;
  return path.substr(begin, last + 1 - begin);
}

Result<Spot> FindSpot(FileTree& tree, const std::string& path) {
  if (path.empty()) return Fail(ErrorCode::kNotFound);
  const size_t last = path.find_last_not_of('/');
  const size_t slash = last == path.npos ? 0 : path.rfind('/', last);
  TRY_ASSIGN(Node directory, tree.Find(slash == path.npos ? "." : path.substr(0, slash + 1), true));
  if (!directory.IsDirectory()) return Fail(ErrorCode::kNotDirectory);
  return Spot{std::move(directory), NameOf(path)};
}

}  // namespace shoal::cli
