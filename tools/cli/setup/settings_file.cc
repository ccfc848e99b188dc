#include "tools/cli/setup/settings_file.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>
#include <iomanip>
#include <sstream>

#include "common/base/saved_text.h"
#include "common/os/descriptor.h"
#include "common/os/files.h"

namespace shoal::cli {

std::string BehindLinks(const std::string& path) {
  std::error_code failed;
  const std::string real = std::filesystem::weakly_canonical(path, failed);
  return failed ? path : real;
}

Result<std::string> ReadTextFile(const std::string& path) {
  Result<std::string> text = ReadSmallFile(RealFiles(), BehindLinks(path));
  return !text && text.error().code == ErrorCode::kNotFound ? "" : text;
}

Status WriteTextFile(const std::string& path, const std::string& text, unsigned mode) {
  const std::filesystem::path real = BehindLinks(path);
  const std::string next = real.string() + ".shoal-new";
  struct stat old {};
  if (stat(real.c_str(), &old) != 0) old.st_mode = mode;
  const Descriptor file(open(next.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600));
  if (file) errno = ENOSPC;  // reported after a short write, which does not set errno
  if (!file || write(file.get(), text.data(), text.size()) != std::ssize(text) ||
      fchown(file.get(), old.st_uid, old.st_gid) != 0 || fchmod(file.get(), old.st_mode & ALLPERMS) != 0 ||
      fsync(file.get()) != 0 || rename(next.c_str(), real.c_str()) != 0) {
    const Error error = ErrnoError(errno, "can't write " + path);
    unlink(next.c_str());
    return Fail(error);
  }
  return RealFiles().SyncDirectory(real.parent_path());
}

Result<SettingsFile> SettingsFile::Load(const std::string& program) {
  SettingsFile file;
  file.path_ = "/etc/shoal/" + program + ".conf";
  TRY_ASSIGN(const std::string bytes, ReadTextFile(file.path_));
  TRY_ASSIGN(file.text_, SavedText(bytes, file.path_));
  TRY(ParseIni(file.text_, file.path_));
  if (!file.text_.empty() && !file.text_.ends_with('\n')) file.text_ += '\n';
  return file;
}

std::vector<IniEntry> SettingsFile::Entries(const std::string& key) const {
  std::vector<IniEntry> entries = ParseIni(text_, path_).value_or(std::vector<IniEntry>());
  std::erase_if(entries, [&key](const IniEntry& entry) { return entry.key != key; });
  return entries;
}

std::string SettingsFile::Value(const std::string& key) const {
  const std::vector<IniEntry> entries = Entries(key);
  return entries.empty() ? "" : entries.front().value;
}

std::vector<std::string> SettingsFile::List(const std::string& key) const {
  std::vector<std::string> all;
  for (const IniEntry& entry : Entries(key)) std::ranges::move(SplitList(entry.value), std::back_inserter(all));
  return all;
}

void SettingsFile::Add(const std::string& key, const std::string& value) {
  std::ostringstream line;
  line << key << " = ";
  if (value.find_first_of(" #\"") == value.npos) line << value;
  else line << std::quoted(value);
  text_ += line.str() + "\n";
  changes_.push_back("add '" + line.str() + "'");
}

void SettingsFile::Disable(const std::string& key) {
  for (const IniEntry& entry : Entries(key)) {
    size_t at = 0;
    for (int line = 1; line < entry.line; ++line) at = text_.find('\n', at) + 1;
    text_.insert(at, "#");
    changes_.push_back("comment out '" + key + " = " + entry.value + "'");
  }
}

}  // namespace shoal::cli
