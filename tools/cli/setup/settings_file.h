// SettingsFile: a configuration file in /etc/shoal, to which `shoal setup` adds lines.
#pragma once

#include <string>
#include <vector>

#include "common/base/ini.h"

namespace shoal::cli {

// Returns `path` with symbolic links resolved in the part of it that exists.
std::string BehindLinks(const std::string& path);
// Returns the file's contents, or an empty string if the file does not exist.
Result<std::string> ReadTextFile(const std::string& path);
// Replaces the file's contents atomically and durably. An existing file keeps its owner and mode; a new one gets
// `mode`. Follows a symbolic link.
Status WriteTextFile(const std::string& path, const std::string& text, unsigned mode = 0644);

// An editable in-memory copy of a configuration file. Nothing changes on disk until Save is called.
class SettingsFile {
 public:
  // Loads /etc/shoal/PROGRAM.conf, where `program` is a name such as "metaserver", "chunkserver" or "client". A missing
  // file counts as empty.
  static Result<SettingsFile> Load(const std::string& program);

  const std::string& path() const { return path_; }
  std::string Value(const std::string& key) const;  // the key's first value; empty if it is not set
  std::vector<std::string> List(const std::string& key) const;

  void Add(const std::string& key, const std::string& value);
  // Comments out every line that sets `key`.
  void Disable(const std::string& key);
  // Descriptions of the edits, to show to the user.
  const std::vector<std::string>& changes() const { return changes_; }
  Status Save() const { return WriteTextFile(path_, text_); }

 private:
  std::vector<IniEntry> Entries(const std::string& key) const;

  std::string path_, text_;
  std::vector<std::string> changes_;
};

}  // namespace shoal::cli
