#include "metaserver/events/paths.h"

#include <map>

#include "common/base/printable.h"
#include "metaserver/db/scans.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

constexpr int kMaxDepth = 4096;

Task<Result<InodeId>> ParentOf(Driver& driver, InodeId directory) {
  InodeId parent;
  auto op = [&](View& view) -> Status {
    TRY_ASSIGN(const pb::InodeRecord* record, view.GetInode(directory));
    parent = InodeId(record ? record->parent() : 0);
    return {};
  };
  CO_TRY(co_await driver.Inspect(op));
  if (!parent) co_return Fail(ErrorCode::kNotFound, "the directory was removed");
  co_return parent;
}

using NameByInode = std::map<InodeId, std::string>;

// Gives a name to those of `names` that are in the directory.
Task<Status> FindNames(Store& store, InodeId parent, NameByInode* names) {
  size_t left = names->size();
  auto note = [names, &left](InodeId, const pb::DentryRecord& entry) {
    const auto wanted = names->find(InodeId(entry.inode()));
    if (wanted != names->end() && std::exchange(wanted->second, entry.name()).empty()) --left;
  };
  Pages pages = SearchNames(store, Key(KeyKind::kDentry, parent.value), note);
  while (pages.more() && left > 0) {
    CO_TRY(co_await pages.Next());
  }
  co_return Status();
}

}  // namespace

Task<Result<std::string>> PathOfDirectory(Driver& driver, Store& store, InodeId directory) {
  std::string path;
  for (int depth = 0; directory != kRootInode; ++depth) {
    if (depth > kMaxDepth) co_return Fail(ErrorCode::kNotFound, "the directory was moved");
    CO_TRY_ASSIGN(InodeId parent, co_await ParentOf(driver, directory));
    NameByInode names;
    const std::string& name = names[directory];
    CO_TRY(co_await FindNames(store, parent, &names));
    if (name.empty()) co_return Fail(ErrorCode::kNotFound, "the directory was moved");
    path = path.empty() ? name : name + "/" + path;
    directory = parent;
  }
  co_return path;
}

// Upwards, level by level.
Task<Result<std::vector<std::string>>> PathsOfFiles(Driver& driver, Store& store, std::vector<InodeId> files,
                                                    InodeId top) {
  std::map<InodeId, std::pair<InodeId, std::string>> places;  // parent and name
  for (std::vector<InodeId> level = files; !level.empty();) {
    std::map<InodeId, NameByInode> by_parent;
    for (const InodeId id : level) {
      if (id == top || id == kRootInode || !places.try_emplace(id).second) continue;
      const Result<InodeId> parent = co_await ParentOf(driver, id);
      if (!parent && parent.error().code != ErrorCode::kNotFound) co_return Fail(parent.error());
      if (parent) by_parent[*parent].try_emplace(id);
    }
    level.clear();
    for (auto& [parent, names] : by_parent) {
      CO_TRY(co_await FindNames(store, parent, &names));
      for (auto& [id, name] : names) places[id] = {parent, std::move(name)};
      level.push_back(parent);
    }
  }
  std::vector<std::string> paths;
  for (const InodeId file : files) {
    std::string& path = paths.emplace_back();
    InodeId at = file;
    for (size_t depth = 0; at != top && !places[at].second.empty() && depth < places.size(); ++depth) {
      path.insert(0, "/" + places[at].second);
      at = places[at].first;
    }
    if (at != top) path.clear();
  }
  co_return paths;
}

Task<std::string> DescribeFile(Driver& driver, Store& store, InodeId file, InodeId top) {
  if (file == top) co_return "/";
  if (top) {
    std::vector<InodeId> files(1, file);
    const Result<std::vector<std::string>> paths = co_await PathsOfFiles(driver, store, std::move(files), top);
    if (paths && !paths->front().empty()) co_return Printable(paths->front());
  }
  co_return "inode " + std::to_string(file.value);
}

}  // namespace shoal::meta
