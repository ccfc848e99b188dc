// shoal meta restore FILE --to DIR: a metaserver's state from a backup.
#include "metaserver/backup/restore.h"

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

std::string NextStep(const Error& error, const std::string& file, const std::string& dir) {
  switch (error.code) {
    case ErrorCode::kBusy: return "stop the metaserver that uses the directory, then run the command again";
    case ErrorCode::kNotEmpty:
      return fmt::format(
          "name another directory, or keep the old data beside the new: shoal meta restore {} --to {} --move-aside",
          Quoted(file), Quoted(dir));
    case ErrorCode::kWrongCluster:
      return fmt::format(
          "name the directory of the backup's cluster, or move the other metadata away: mv {0}/db {0}/db.other",
          Quoted(dir));
    case ErrorCode::kCorrupt: return "use another backup; nothing was changed";
    default: return "nothing was changed";
  }
}

// What was there before and is not in the backup, by name.
std::string LackingText(const meta::Lacking& lacking) {
  constexpr size_t kShown = 20;
  const char* sure = lacking.complete ? "" : " (at least: not all of the previous metadata could be read)";
  if (lacking.names == 0 && lacking.shorter == 0)
    return lacking.complete ? "The backup has all names of the previous metadata.\n" : "";
  std::string text = fmt::format("Compared with the previous metadata, {} missing, and {} shorter{}:\n",
                                 Count(lacking.names, "name") + (lacking.names == 1 ? " is" : " are"),
                                 Count(lacking.shorter, "file") + (lacking.shorter == 1 ? " is" : " are"), sure);
  for (size_t i = 0; i < std::min(kShown, lacking.files.size()); ++i)
    text +=
        fmt::format("  {}  /{}\n", lacking.files[i].shorter ? "shorter" : "missing", Printable(lacking.files[i].path));
  if (lacking.names + lacking.shorter > kShown) text += "  ... (--json lists up to 1000)\n";
  return text;
}

nlohmann::ordered_json LackingJson(const meta::Lacking& lacking) {
  nlohmann::ordered_json files = nlohmann::ordered_json::array();
  for (const meta::Lacking::File& file : lacking.files) {
    nlohmann::ordered_json one;
    PutName(one, "path", "/" + file.path);
    one["state"] = file.shorter ? "shorter" : "missing";
    files.push_back(std::move(one));
  }
  return {{"names", lacking.names},
          {"shorter_files", lacking.shorter},
          {"complete", lacking.complete},
          {"files", std::move(files)}};
}

}  // namespace

int RunMetaRestore(const Arguments& arguments) {
  Command command("meta restore",
                  "Restores a metaserver's data directory from a backup. The metaserver must be stopped.");
  meta::RestoreOptions options;
  command.options().Argument("FILE", &options.backup, "The backup, or the directory of automatic ones for the newest",
                             true);
  command.options().Text("to", &options.dir, "The metaserver's data directory", "DIR");
  command.options().Flag("move-aside", &options.move_aside,
                         "Rename the metadata that is in DIR instead of refusing to replace it");
  command.options().Number(
      "incarnation-above", &options.incarnation_above,
      "Use a higher incarnation than N. Needed when the metadata was restored before, after this backup was made", 0,
      65534);
  command.options().Epilogue(
      "Names and attributes return to their state at the backup. Later writes into chunks that existed then are kept; chunks of files created later are listed by 'shoal meta unknown'. Unmount and mount every client again.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (options.dir.empty())
    return command.Fail(
        Failure::Usage("--to DIR is missing: name the metaserver's data directory", "shoal meta restore --help"));
  const Result<std::string> backup = meta::ChooseBackup(RealFiles(), AbsolutePath(options.backup));
  if (!backup) return command.Fail(backup.error(), "name the file of one backup; nothing was changed");
  options.backup = *backup;
  options.dir = AbsolutePath(options.dir);
  if (Status unlocked = CheckUnlocked(options.dir); !unlocked) return command.Fail(unlocked.error());
  auto begun = std::chrono::steady_clock::now();
  auto restored = [&] {
    KeepOwner owner(options.dir);
    ProgressLine line;
    options.progress = [&line](uint64_t done, uint64_t total) {
      line.Show(fmt::format("{} of {}", FormatSize(done), FormatSize(total)));
    };
    return meta::Restore(options);
  }();
  if (!restored) return command.Fail(restored.error(), NextStep(restored.error(), options.backup, options.dir));
  double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count();
  const meta::BackupHeader& header = restored->header;
  std::string text = fmt::format(
      "Restored cluster {1} in {0} from {8}, as of {2} (transaction {3}): {4} records, {5}.\n"
      "The new incarnation is {6}: older metaservers and mounts are refused. {7} closed.\n",
      options.dir, header.cluster_uuid, FormatTime(header.time_ns), header.txn, restored->trailer.records,
      FormatSize(restored->trailer.bytes), restored->incarnation, Count(restored->sessions, "session"),
      Printable(options.backup));
  if (!restored->moved_to.empty()) text += fmt::format("The previous metadata was moved to {}.\n", restored->moved_to);
  if (restored->lacking) text += LackingText(*restored->lacking);
  if (restored->client_keys) {
    text +=
        fmt::format("{} again as at the time of the backup: revoke anew what was revoked since (shoal key list).\n",
                    Count(restored->client_keys, "client key") + (restored->client_keys == 1 ? " counts" : " count"));
  }
  text += fmt::format(
      "Next, start shoal-metaserver. It serves clients when its {} have reported their chunks. Then mount the clients\n"
      "again, and run:\n  shoal meta check\n  shoal meta unknown\n",
      Count(restored->servers, "chunkserver"));
  return command.Answer({{"backup", options.backup},
                         {"directory", options.dir},
                         {"cluster", header.cluster_uuid},
                         {"incarnation", restored->incarnation},
                         {"backup_incarnation", header.incarnation},
                         {"backup_transaction", header.txn},
                         {"backup_time", FormatTime(header.time_ns)},
                         {"records", restored->trailer.records},
                         {"bytes", restored->trailer.bytes},
                         {"sessions_ended", restored->sessions},
                         {"servers", restored->servers},
                         {"client_keys", restored->client_keys},
                         {"moved_aside_to", restored->moved_to},
                         {"lacking", restored->lacking ? LackingJson(*restored->lacking) : nlohmann::ordered_json()},
                         {"took_seconds", seconds}},
                        text);
}

}  // namespace shoal::cli
