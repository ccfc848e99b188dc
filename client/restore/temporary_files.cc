#include "client/restore/temporary_files.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

namespace shoal::api_internal {
namespace {

constexpr Duration kBriefLife = 5s;

constexpr std::string_view kJournalSuffixes[] = {"-journal", "-wal", "-shm", ".journal", ".wal"};
constexpr std::string_view kTemporarySuffixes[] = {".lock", ".lck", ".pid", ".sock", ".tmp",
                                                   ".swo",  ".swp", ".swx", "~"};
constexpr std::string_view kTemporaryPrefixes[] = {".#", ".~lock.", "~$", "tmp_obj_", "tmp_pack_", "tmp_idx_"};
constexpr std::string_view kLockNames[] = {"lock", "SingletonCookie", "SingletonLock", "SingletonSocket"};
constexpr std::string_view kRepositories[] = {".git", ".hg", ".svn"};
// These names end in ".lock", but are lists of dependencies that users keep, not temporary files.
constexpr std::string_view kKeptLocks[] = {"Cargo.lock",   "Gemfile.lock",  "Pipfile.lock", "Podfile.lock",
                                           "bun.lock",     "composer.lock", "deno.lock",    "flake.lock",
                                           "mix.lock",     "pdm.lock",      "pixi.lock",    "poetry.lock",
                                           "pubspec.lock", "renv.lock",     "uv.lock",      "yarn.lock"};

bool SoundsTemporary(std::string_view name) {
  if (std::ranges::count(kKeptLocks, name) > 0) return false;
  return !DatabaseOf(name).empty() || client::IsTemporaryName(name) || std::ranges::count(kLockNames, name) > 0 ||
         std::ranges::any_of(kTemporarySuffixes, [&](std::string_view end) { return name.ends_with(end); }) ||
         std::ranges::any_of(kTemporaryPrefixes, [&](std::string_view begin) { return name.starts_with(begin); });
}

bool WasBrief(const TrashedName& one) { return one.removed_ns() - one.made_ns < kBriefLife.count(); }

// Returns whether the process that removed the name had been writing files, and had not listed the directory. That
// suggests a program cleaning up after itself, rather than `rm -r`.
bool WasTidiedAway(const TrashedName& one) {
  return one.was.remover().writing_since_ns() != 0 && !one.was.remover().listed();
}

bool WasRemoversOwn(const TrashedName& one) {
  return WasTidiedAway(one) && WasBrief(one) && one.made_ns >= one.was.remover().writing_since_ns();
}

// Indexes the removals in the trash, so that undelete can tell whether a name was a temporary file from what else the
// same process removed.
class Removals {
 public:
  explicit Removals(const std::vector<TrashedName>& trash);
  bool IsTemporary(const TrashedName& one, bool last_run) const;

 private:
  bool IsTemporaryItself(const TrashedName& one, bool last_run) const;
  // Returns the trash entry of the directory that held `one`, or null if that directory was not removed or the removing
  // process is unknown.
  const TrashedName* DirectoryOf(const TrashedName& one) const {
    const auto found = of_directories_.find(one.was.directory());
    return found == of_directories_.end() ? nullptr : found->second;
  }

  // Identifies a removal: the process, its Remover::step (equal for removals with no other work between them), the
  // directory's inode, and the name.
  using Removal = std::tuple<uint64_t, uint32_t, uint64_t, std::string_view>;
  static Removal RemovalOf(const TrashedName& one, std::string_view name) {
    return {one.was.remover().process(), one.was.remover().step(), one.was.directory(), name};
  }

  std::set<Removal> by_writers_;
  std::unordered_map<uint64_t, const TrashedName*> of_directories_;
  std::set<uint64_t> wipers_;  // processes that removed a repository, or the directory to be undeleted
  // Processes that removed a file that was neither a short-lived one of their own nor named like a temporary one.
  std::set<uint64_t> suspects_;
};

Removals::Removals(const std::vector<TrashedName>& trash) {
  for (const TrashedName& one : trash) {
    if (!one.was.has_remover()) continue;
    if (one.is_directory) of_directories_[one.id.inode()] = &one;
    if (WasTidiedAway(one)) by_writers_.insert(RemovalOf(one, one.was.name()));
    if (IsInRepository(one.was.name() + "/") || (one.at_path && one.is_directory))
      wipers_.insert(one.was.remover().process());
    if (!WasRemoversOwn(one) && !SoundsTemporary(one.was.name())) suspects_.insert(one.was.remover().process());
  }
}

// Returns whether `one` is temporary, either by itself or because one process cleaned it up along with a temporary
// directory above it.
bool Removals::IsTemporary(const TrashedName& one, bool last_run) const {
  for (const TrashedName* at = &one; !IsTemporaryItself(*at, last_run);) {
    const TrashedName* above = DirectoryOf(*at);
    if (!above || !above->below_path || !WasTidiedAway(*at)) return false;
    if (above->was.remover().process() != at->was.remover().process()) return false;
    at = above;
  }
  return true;
}

bool Removals::IsTemporaryItself(const TrashedName& one, bool last_run) const {
  const std::string& name = one.was.name();
  if (!one.was.has_remover()) return SoundsTemporary(name) && WasBrief(one);
  const pb::Remover& remover = one.was.remover();
  if (one.in_repository && remover.writing_since_ns() != 0 && !wipers_.contains(remover.process())) return true;
  const TrashedName* directory = DirectoryOf(one);
  const pb::Remover* above = directory ? &directory->was.remover() : nullptr;
  const bool same_process = above && above->process() == remover.process();
  if (SoundsTemporary(name) && WasTidiedAway(one))
    return !(same_process && above->step() == remover.step()) &&
           !by_writers_.contains(RemovalOf(one, DatabaseOf(name)));
  if (same_process || remover.writing_since_ns() == 0) return false;
  // An ordinary-looking name, removed by a process that had been writing, is still temporary in two cases. Either
  // another process removed its directory, and the undelete has no start time (`last_run`). Or the file was the
  // process's own short-lived one, and only other processes removed ordinary files.
  return (above && last_run) || (WasRemoversOwn(one) && !suspects_.empty() && !suspects_.contains(remover.process()));
}

// Marks database journals as temporary if they don't match the database that undelete restores, which is the last one
// removed under its name. A journal is taken to belong to the database whose removal is nearest in time to its own.
void MarkOutdatedJournals(std::vector<TrashedName>& trash, int64_t before_ns) {
  using Place = std::pair<uint64_t, std::string_view>;
  std::map<Place, std::map<int64_t, const TrashedName*>> databases;
  for (const TrashedName& one : trash) {
    if (!DatabaseOf(one.was.name()).empty()) databases[{one.was.directory(), DatabaseOf(one.was.name())}];
  }
  for (const TrashedName& one : trash) {
    const auto found = databases.find({one.was.directory(), one.was.name()});
    if (found != databases.end() && one.removed_ns() <= before_ns) found->second[one.removed_ns()] = &one;
  }
  for (TrashedName& one : trash) {
    const auto found = databases.find({one.was.directory(), DatabaseOf(one.was.name())});
    if (!one.below_path || found == databases.end() || found->second.empty()) continue;
    const TrashedName& last = *found->second.rbegin()->second;
    const int64_t at = one.removed_ns();
    const bool of_earlier =
        found->second.size() > 1 && at - std::next(found->second.rbegin())->first < last.removed_ns() - at;
    one.temporary |= of_earlier || (at < last.modified_ns && last.modified_ns < last.removed_ns());
  }
}

}  // namespace

void MarkTemporary(std::vector<TrashedName>& trash, const UndeleteOptions& options) {
  const Removals removals(trash);
  for (TrashedName& one : trash) one.temporary = one.below_path && removals.IsTemporary(one, !options.since);
  MarkOutdatedJournals(trash, options.before ? options.before->time_since_epoch().count() : INT64_MAX);
}

bool IsInRepository(std::string_view path) { return !RepositoryOf(path).empty(); }

std::string_view RepositoryOf(std::string_view path) {
  for (size_t slash = path.find('/'); slash != path.npos; slash = path.find('/', slash + 1)) {
    const std::string_view way = path.substr(0, slash);
    if (std::ranges::any_of(kRepositories, [&](std::string_view end) { return way.ends_with(end); }))
      return path.substr(0, slash + 1);
  }
  return {};
}

std::string_view DatabaseOf(std::string_view name) {
  for (const std::string_view suffix : kJournalSuffixes) {
    if (name.ends_with(suffix)) return name.substr(0, name.size() - suffix.size());
  }
  return {};
}

}  // namespace shoal::api_internal
