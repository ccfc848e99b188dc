#include "client/trees/tree.h"

#include <fmt/format.h>

#include <cstring>

namespace shoal::trees {

std::string NameOf(const std::string& path) {
  const size_t last = path.find_last_not_of('/');
  if (last == path.npos) return "";
  const size_t slash = path.rfind('/', last);
  const size_t begin = slash == path.npos ? 0 : slash + 1;
  return path.substr(begin, last + 1 - begin);
}

std::string Why(const Error& error) {
  if (IsAboutPath(error)) {
    const std::string usual = std::strerror(ErrorErrno(error.code));
    // For kReadOnly, add the error's own message, which says whether the client's key or the whole cluster is
    // read-only.
    const bool told = error.code == ErrorCode::kReadOnly && !error.message.empty() && error.message != usual;
    return told ? fmt::format("{} ({})", usual, error.message) : usual;
  }
  return error.message.empty() ? std::string(ErrorName(error.code)) : error.message;
}

Error Said(const std::string& what, const Where& path, const Error& error) {
  if (path.tree->HasBareErrors()) return error;
  return Error{error.code, fmt::format("{} '{}': {}", what, path.Shown(), Why(error))};
}

Result<Spot> FindSpot(FileTree& tree, const std::string& path) {
  if (path.empty()) return Fail(ErrorCode::kNotFound);
  const size_t last = path.find_last_not_of('/');
  const size_t slash = last == path.npos ? 0 : path.rfind('/', last);
  TRY_ASSIGN(Node directory, tree.Find(slash == path.npos ? "." : path.substr(0, slash + 1), true));
  if (!directory.IsDirectory()) return Fail(ErrorCode::kNotDirectory);
  return Spot{std::move(directory), NameOf(path)};
}

}  // namespace shoal::trees
