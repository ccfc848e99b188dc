#include "metaserver/db/manifest.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>
#include <set>
#include <vector>

#include "metaserver/db/advice.h"
#include "metaserver/db/log_reader.h"

namespace shoal::meta {
namespace {

constexpr std::string_view kManifest = "MANIFEST-";
// The manifest of a database that is still being created.
constexpr std::string_view kFirstManifest = "MANIFEST-000001";
constexpr size_t kNamed = 3;

// Applies one manifest record to `manifest`. Returns false if it can't be parsed.
bool ApplyEdit(std::string_view edit, Manifest* manifest, uint64_t* sequence) {
  // The tag values from LevelDB's db/version_edit.cc.
  enum { kComparator = 1, kLog, kNextFile, kLastSequence, kCompactPointer, kDeletedFile, kNewFile, kPreviousLog = 9 };
  uint64_t tag, number, level, size;
  std::string_view bytes, first, last;
  while (!edit.empty()) {
    if (!TakeNumber(&edit, &tag)) return false;
    bool good = false;
    if (tag == kComparator) {
      good = TakeBytes(&edit, &bytes);
    } else if (tag == kLog) {
      good = TakeNumber(&edit, &manifest->first_log);
    } else if (tag == kNextFile) {
      good = TakeNumber(&edit, &manifest->next_file);
    } else if (tag == kLastSequence) {
      good = TakeNumber(&edit, sequence);
    } else if (tag == kPreviousLog) {
      good = TakeNumber(&edit, &number);
    } else if (tag == kCompactPointer) {
      good = TakeNumber(&edit, &level) && TakeBytes(&edit, &bytes);
    } else if (tag == kDeletedFile) {
      good = TakeNumber(&edit, &level) && TakeNumber(&edit, &number);
      // A table that moves to another level is deleted and added in one record, in this order.
      if (good) manifest->tables.erase(number);
      if (good) manifest->sizes.erase(number);
    } else if (tag == kNewFile) {
      good = TakeNumber(&edit, &level) && TakeNumber(&edit, &number) && TakeNumber(&edit, &size) &&
             TakeBytes(&edit, &first) && TakeBytes(&edit, &last);
      if (good) manifest->tables[number] = {std::string(UserKey(first)), std::string(UserKey(last))};
      if (good) manifest->sizes[number] = size;
    }
    if (!good) return false;
  }
  return true;
}

// LevelDB's files in a directory.
struct FoundFiles {
  std::set<uint64_t> tables, logs;
  std::vector<std::string> manifests;
};

FoundFiles Sort(const std::vector<std::string>& names) {
  FoundFiles found;
  for (const std::string& name : names) {
    if (name.starts_with(kManifest)) found.manifests.push_back(name);
    uint64_t number = 0;
    auto [end, bad] = std::from_chars(name.data(), name.data() + name.size(), number);
    if (bad != std::errc()) continue;
    const std::string_view kind(end);
    if (kind == ".ldb" || kind == ".sst") found.tables.insert(number);
    if (kind == ".log") found.logs.insert(number);
  }
  return found;
}

// Returns the names of the files that the manifest lists but the directory lacks.
std::vector<std::string> Missing(const Manifest& manifest, const FoundFiles& found) {
  std::vector<std::string> missing;
  for (const auto& [number, keys] : manifest.tables) {
    if (!found.tables.contains(number)) missing.push_back(fmt::format("{:06}.ldb", number));
  }
  // A log is created durably before a manifest names it, so it must exist. A new database has no log yet (number 0).
  if (manifest.first_log != 0 && !found.logs.contains(manifest.first_log))
    missing.push_back(fmt::format("{:06}.log", manifest.first_log));
  return missing;
}

// Returns the error for a CURRENT file that is missing or names no existing manifest, with advice on how to fix it.
std::unexpected<Error> NoCurrent(Files& files, const std::string& dir, const FoundFiles& found,
                                 const std::string& what) {
  std::string next = "put it back, or " + HowToRestore(dir);
  if (found.manifests.size() == 1) {
    const std::string& name = found.manifests[0];
    Result<Manifest> manifest = ReadManifest(files, dir + "/" + name);
    if (manifest && !manifest->damaged_at && Missing(*manifest, found).empty())
      next = fmt::format("everything else is there, so this mends it: echo {} > '{}/CURRENT'", name, dir);
  }
  return Fail(ErrorCode::kCorrupt,
              fmt::format("the metadata in {} can't be opened: {}; nothing was changed; {}", dir, what, next));
}

}  // namespace

Result<Manifest> ReadManifest(Files& files, const std::string& path) {
  TRY_ASSIGN(const std::string bytes, ReadSmallFile(files, path, SIZE_MAX));
  Manifest manifest{.path = path};
  LogReader reader(bytes);
  std::string_view edit;
  bool more = reader.NextRaw(&edit);
  for (; more && !reader.damaged(); more = reader.NextRaw(&edit)) {
    const uint64_t log_before = manifest.first_log;
    uint64_t sequence = 0;
    if (!ApplyEdit(edit, &manifest, &sequence))
      return Fail(ErrorCode::kCorrupt, path + " has a record that is none of a manifest");
    if (manifest.first_log == log_before) continue;
    manifest.last_sequence = sequence;
    // The first log that a manifest names was empty then, since opening a database starts a new manifest and a new log.
    manifest.log_was_empty = log_before == 0;
  }
  if (reader.damaged()) manifest.damaged_at = reader.damaged_at();
  manifest.only_its_end = !more;
  return manifest;
}

uint64_t NewestFile(Files& files, const std::string& dir) {
  Result<std::string> path = CurrentManifest(files, dir);
  Result<Manifest> manifest = path ? ReadManifest(files, *path) : Fail(path.error());
  if (!manifest || manifest->next_file == 0) return 0;
  Result<std::unique_ptr<DiskFile>> file = files.Open(*path, Files::Mode::kRead);
  const bool durable = file && (*file)->SyncData();  // LevelDB may not have synced the manifest yet
  return durable ? manifest->next_file - 1 : 0;
}

Result<std::string> CurrentManifest(Files& files, const std::string& dir) {
  const std::string path = dir + "/CURRENT";
  Result<std::string> text = ReadSmallFile(files, path);
  if (!text && text.error().code == ErrorCode::kNotFound) return Fail(ErrorCode::kNotFound, path + " is missing");
  if (!text) return Fail(text.error());
  const std::string name = text->substr(0, text->find('\n'));
  if (name.size() == text->size() || !name.starts_with(kManifest) || name.find('/') != std::string::npos)
    return Fail(ErrorCode::kCorrupt, path + (text->empty() ? " is empty" : " does not name a manifest"));
  return dir + "/" + name;
}

Result<bool> CheckFiles(Files& files, const std::string& dir) {
  TRY_ASSIGN(bool there, files.Exists(dir));
  if (!there) return false;
  TRY_ASSIGN(std::vector<std::string> names, files.List(dir));
  const FoundFiles found = Sort(names);
  Result<std::string> path = CurrentManifest(files, dir);
  if (!path && path.error().code != ErrorCode::kNotFound && path.error().code != ErrorCode::kCorrupt)
    return Fail(path.error());
  if (!path) {
    const bool begun = std::ranges::all_of(found.manifests, [](const auto& name) { return name == kFirstManifest; });
    if (path.error().code == ErrorCode::kNotFound && found.tables.empty() && found.logs.empty() && begun) return false;
    return NoCurrent(files, dir, found, path.error().message);
  }
  Result<Manifest> manifest = ReadManifest(files, *path);
  if (!manifest && manifest.error().code == ErrorCode::kNotFound)
    return NoCurrent(files, dir, found, *path + ", which CURRENT names, is missing");
  if (!manifest) return Fail(manifest.error());
  // Damage in the middle of the manifest needs no error here, since LevelDB itself will refuse to open the database.
  if (manifest->damaged_at && !manifest->only_its_end) return true;
  std::vector<std::string> missing = Missing(*manifest, found);
  if (missing.empty()) return true;
  const size_t count = missing.size();
  const bool logs = std::ranges::any_of(missing, [](const std::string& name) { return name.ends_with(".log"); });
  missing.resize(std::min(count, kNamed));
  return Fail(ErrorCode::kCorrupt, fmt::format("the metadata in {} lacks {} of its files: {}{}; nothing was changed; "
                                               "put them back from where they went, or {}",
                                               dir, count, fmt::join(missing, ", "), count > kNamed ? ", ..." : "",
                                               logs ? HowToRestore(dir) : HowToRepair(dir)));
}

}  // namespace shoal::meta
