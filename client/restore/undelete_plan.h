// Chooses which names in the trash an undelete restores.
#pragma once

#include <map>
#include <unordered_map>

#include "client/trees/tree_work.h"

namespace shoal::api_internal {

// The fields of a pb::TrashEntry that undelete needs.
struct TrashedName {
  pb::TrashId id;
  pb::RemovedName was;
  bool is_directory = false;
  bool directory_removed = false;
  // Whether the name was at, or below, the path that is to be undeleted. Both are false for that path's ancestors.
  bool at_path = false, below_path = false;
  int64_t made_ns = 0, modified_ns = 0;
  // Whether the name was inside a directory such as .git, and whether it was a program's temporary file, which undelete
  // skips by default (temporary_files.h).
  bool in_repository = false, temporary = false;
  uint32_t mode = 0, uid = 0, gid = 0;

  int64_t removed_ns() const { return id.removed_ns(); }
};

// One name that undelete may restore.
struct UndeleteStep {
  static constexpr size_t kLive = SIZE_MAX;

  const TrashedName* trashed = nullptr;
  size_t parent = kLive;  // index of the step that restores the parent directory; kLive if that exists
  InodeId directory;
  std::string name;
  bool taken = false;     // another file now has this name, or the name of a parent directory
  bool only_way = false;  // restored only if it is a directory that is needed for restored names inside it
  bool temporary = false;
};

// Chooses which names of the trash one Undelete call restores, and in what order. `trash` must outlive the plan and its
// steps. No method can fail.
class UndeletePlan {
 public:
  UndeletePlan(const std::vector<TrashedName>& trash, const UndeleteOptions& options);

  // Returns the entry that was last removed at the requested path within the undelete's time limits. If there is none,
  // returns a directory that was removed there later, or null.
  const TrashedName* LastAtPath(bool only_directories) const;
  // Returns the trash entry of the directory from which `trashed` was removed, or null if there is none.
  const TrashedName* DirectoryOf(const TrashedName& trashed) const;

  // Adds steps that restore the names removed from `directory` into the directory `into`. Skips files that were
  // replaced rather than removed.
  void AddNamesOf(InodeId directory, InodeId into, size_t parent = UndeleteStep::kLive);
  // Adds steps for the names that were removed from directories that still exist, at or below the requested path.
  void AddNamesOfLiveDirectories();
  // Adds steps, recursively, for the contents of the directories among steps[first] and the later steps.
  void AddTrees(size_t first);
  // Returns the indexes of the steps to carry out, latest removal first, so that directories precede their contents.
  // This order also lets a retry finish an interrupted undelete: it finds a series of removals by the pauses between
  // them, and restoring from the end creates no new pause. Counts in `left` the names skipped because another file has
  // them, or because they were removed before the series.
  std::vector<size_t> Choose(UndeleteResult& left) const;

  // Returns the number of temporary files that Choose leaves out from the period that it restores.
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
