// The part of `shoal setup` that mounts the file system and adds it to /etc/fstab.
#include <fmt/format.h>
#include <unistd.h>

#include <sstream>

#include "common/os/files.h"
#include "common/os/mount_info.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

// Escapes `text` for use as a field of fstab(5): spaces, control characters and backslashes become octal escapes.
std::string FstabField(const std::string& text) {
  std::string field;
  for (const unsigned char c : text)
    field += c <= ' ' || c == '\\' ? fmt::format("\\{:03o}", c) : std::string(1, static_cast<char>(c));
  return field;
}

Outcome PlanFstab(Plan& plan, const std::string& directory) {
  const Result<std::string> fstab = ReadTextFile("/etc/fstab");
  if (!fstab) return OutcomeOf(Fail(fstab.error()));
  std::istringstream lines(*fstab);
  for (std::string line; std::getline(lines, line);) {
    std::string source, place, type;
    std::istringstream(line) >> source >> place >> type;
    if (source.starts_with('#') || (place != FstabField(directory) && place != FstabField(directory) + "/")) continue;
    if (type == "fuse.shoal") return {};
    return Refusal(fmt::format("/etc/fstab mounts {} at {}", source, directory), "name another directory");
  }
  // The fstab line names no server ("none"). The mount reads the metaserver addresses from the key file, so that they
  // are kept in one place.
  const std::string line = fmt::format("none {} fuse.shoal _netdev,cache_root_acl 0 0", FstabField(directory));
  const std::string text = *fstab + (fstab->empty() || fstab->ends_with('\n') ? "" : "\n") + line + "\n";
  plan.Add("in /etc/fstab: add '" + line + "'", [text] { return OutcomeOf(WriteTextFile("/etc/fstab", text)); });
  return {};
}

void PlanUpdatedb(Plan& plan) {
  constexpr const char* kPath = "/etc/updatedb.conf";
  std::string text = ReadTextFile(kPath).value_or("");
  const size_t quote = text.find('"', ("\n" + text).find("\nPRUNEFS"));
  if (quote == text.npos || text.contains("fuseblk.shoal")) return;
  text.insert(quote + 1, text.contains("fuse.shoal") ? "fuseblk.shoal " : "fuse.shoal fuseblk.shoal ");
  plan.Add(fmt::format("in {}: keep updatedb from reading the whole cluster each night", kPath),
           [text] { return OutcomeOf(WriteTextFile(kPath, text)); });
}

}  // namespace

Outcome PlanMount(Plan& plan, const std::string& directory) {
  TRY(CheckHidesNoData(plan, directory));
  const std::optional<MountEntry> mounted = FindMount(BehindLinks(directory));
  if (mounted && !mounted->is_shoal())
    return Refusal(fmt::format("{} is mounted at {}", mounted->source, directory), "name another directory");
  if (!mounted) {
    const Result<std::vector<std::string>> names = RealFiles().List(directory);
    if (names ? !names->empty() : access(directory.c_str(), F_OK) == 0)
      return Refusal(directory + " is not an empty directory", "name another one");
    if (!names) plan.Run({"mkdir", "-p", directory}, "");
  }
  TRY(PlanFstab(plan, directory));
  PlanUpdatedb(plan);
  if (access("/run/systemd/system", F_OK) == 0) plan.Run({"systemctl", "daemon-reload"}, "");
  if (!mounted) plan.Run({"mount", directory}, "");
  plan.advice += fmt::format("Shoal is mounted at {}, now and after each boot.\n", directory);
  return {};
}

}  // namespace shoal::cli::setup
