// Which names of the trash an undelete brings back.
#pragma once

#include <map>
#include <unordered_map>

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// What is needed of a pb::TrashEntry. A plain value.
struct TrashedName {
  pb::TrashId id;
  pb::RemovedName was;
  bool is_directory = false;
  bool directory_removed = false;
  bool at_path = false, below_path = false;  // neither: on the way to it
  int64_t made_ns = 0, modified_ns = 0;
  bool in_repository = false, temporary = false;  // see temporary_files.h
  uint32_t mode = 0, uid = 0, gid = 0;

  int64_t removed_ns() const { return id.removed_ns(); }
};

// One name that may come back. A plain value.
struct UndeleteStep {
  static constexpr size_t kLive = SIZE_MAX;

  const TrashedName* trashed = nullptr;
  size_t parent = kLive;  // the earlier step that brings its directory back
  InodeId directory;
  std::string name;
  bool taken = false;     // another file has the name, or one above it
  bool only_way = false;  // a directory that comes back only for what is in it
  bool temporary = false;
};

// Owner: one call; `trash` outlives it and its steps. No errors.
class UndeletePlan {
 public:
  UndeletePlan(const std::vector<TrashedName>& trash, const UndeleteOptions& options);

  // What was last removed at the path; null: nothing.
  const TrashedName* LastAtPath(bool only_directories) const;
  // The entry of the directory from which that was removed; null: it has none.
  const TrashedName* DirectoryOf(const TrashedName& trashed) const;

  // Adds steps for the names of a directory, to be made in `into`.
  void AddNamesOf(InodeId directory, InodeId into, size_t parent = UndeleteStep::kLive);
  // The same for all live directories at and below the path.
  void AddNamesOfLiveDirectories();
  // Adds all that was below the steps from `first` on.
  void AddTrees(size_t first);
  // The steps to take, the last removal first. So directories come before their names, and an interrupted undelete
  // leaves a run without pauses. Counts the others in `left`.
  std::vector<size_t> Choose(UndeleteResult& left) const;

  // How many temporary files Choose leaves out.
  uint64_t CountTemporary() const;

  std::vector<UndeleteStep> steps;

 private:
  bool IsLate(const TrashedName& trashed) const { return trashed.removed_ns() > before_; }
  bool Beats(const TrashedName& trashed, const TrashedName* other) const;
  int64_t StartOfLastRun() const;

  const std::vector<TrashedName>& trash_;
  std::optional<int64_t> since_;
  int64_t before_ = INT64_MAX;
  std::unordered_map<InodeId, std::map<std::string_view, const TrashedName*>> names_;  // by directory
  std::unordered_map<InodeId, const TrashedName*> directories_;
};

}  // namespace shoal::api_internal
