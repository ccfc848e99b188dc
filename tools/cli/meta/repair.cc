// shoal meta repair FILE --dir DIR: repairs a stopped metaserver's data directory, taking the unreadable parts from a
// backup.
#include "metaserver/backup/repair.h"

#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/daemon/server_main.h"
#include "common/os/encryption.h"
#include "common/report/values.h"
#include "metaserver/backup/find.h"
#include "tools/cli/meta/connection.h"
#include "tools/cli/meta/owner.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {

std::string AfterFailure(const Error& error, const meta::RepairOptions& options) {
  switch (error.code) {
    case ErrorCode::kBusy: return "stop the metaserver that uses the directory, then run the command again";
    case ErrorCode::kWrongCluster:
    case ErrorCode::kNotFound: return "name the right directory and backup; nothing was changed";
    default:
      return fmt::format(
          "use a newer backup; if there is none, go back to this one, which lists what it lacks: shoal meta restore {} --to {} --move-aside",
          Quoted(options.backup), Quoted(options.dir));
  }
}

}  // namespace

int RunMetaRepair(const Arguments& arguments) {
  Command command(
      "meta repair",
      "Repairs a metaserver's data directory in which files are damaged or missing. Only what can't be read is taken from the backup, so nothing is lost. The metaserver must be stopped.");
  meta::RepairOptions options;
  command.options().Argument("FILE", &options.backup,
                             "A backup that is newer than the damaged files, or the directory of automatic ones", true);
  command.options().Text("dir", &options.dir, "The metaserver's data directory", "DIR");
  command.options().Epilogue(
      "If the backup is too old to have everything, nothing is changed. The damaged metadata is kept in the same directory under another name. Mounts go on when the metaserver is back.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (options.dir.empty())
    return command.Fail(
        Failure::Usage("--dir DIR is missing: name the metaserver's data directory", "shoal meta repair --help"));
  const Result<std::string> backup = meta::ChooseBackup(RealFiles(), AbsolutePath(options.backup));
  if (!backup) return command.Fail(backup.error(), "name the file of one backup; nothing was changed");
  options.backup = *backup;
  options.dir = AbsolutePath(options.dir);
  if (Status unlocked = CheckUnlocked(options.dir); !unlocked) return command.Fail(unlocked.error());
  auto repaired = [&] {
    KeepOwner owner(options.dir);
    ProgressLine line;
    options.progress = [&line](const char* phase, uint64_t done, uint64_t total) {
      line.Show(fmt::format("{}: {}", phase, FormatPercent(done, total)));
    };
    return meta::Repair(options);
  }();
  if (!repaired) return command.Fail(repaired.error(), AfterFailure(repaired.error(), options));
  const bool damaged = repaired->damaged > 0;
  std::string text =
      fmt::format("No file of the metadata in {} is damaged or missing: nothing was changed.\n", options.dir);
  if (damaged) {
    text = fmt::format(
        "Repaired {}: {} could not be read, and {} were taken from the backup. Nothing is lost.\n"
        "The damaged metadata was moved to {}.\n"
        "Next, start shoal-metaserver. If the disk damaged it, move the directory to another one first.\n",
        options.dir, Count(repaired->damaged, "part"), Count(repaired->from_backup, "record"), repaired->moved_to);
  }
  return command.Answer({{"backup", options.backup},
                         {"directory", options.dir},
                         {"damaged_parts", repaired->damaged},
                         {"records", repaired->records},
                         {"records_from_backup", repaired->from_backup},
                         {"moved_aside_to", repaired->moved_to}},
                        text);
}

}  // namespace shoal::cli
