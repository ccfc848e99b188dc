// SettingsFile: a configuration file in /etc/shoal, to which `shoal setup` adds lines.
#pragma once

#include <string>
#include <vector>

#include "common/base/ini.h"

namespace shoal::cli {

// Without symbolic links, as far as it exists.
std::string BehindLinks(const std::string& path);
// Empty if there is no such file.
Result<std::string> ReadTextFile(const std::string& path);
// At one instant, durably, with the owner and mode that it had, or else with `mode`. Follows a symbolic link.
Status WriteTextFile(const std::string& path, const std::string& text, unsigned mode = 0644);

// A plain value: nothing changes on the disk before Save.
class SettingsFile {
 public:
  // Of "metaserver", "chunkserver" or "client". A missing file is an empty one.
  static Result<SettingsFile> Load(const std::string& program);

  const std::string& path() const { return path_; }
  std::string Value(const std::string& key) const;  // empty: not set
  std::vector<std::string> List(const std::string& key) const;

  void Add(const std::string& key, const std::string& value);
  // Turns its lines into comments.
  void Disable(const std::string& key);
  const std::vector<std::string>& changes() const { return changes_; }  // for people
  Status Save() const { return WriteTextFile(path_, text_); }

 private:
  std::vector<IniEntry> Entries(const std::string& key) const;

  std::string path_, text_;
  std::vector<std::string> changes_;
};

}  // namespace shoal::cli
