// shoal meta restore FILE --to DIR: a metaserver's state from a backup.
#include "metaserver/backup/restore.h"

#include <fmt/format.h>

#include <iostream>
#include <nlohmann/json.hpp>

#include "common/daemon/server_main.h"
#include "common/os/encryption.h"
#include "common/report/server_list.h"
#include "common/report/values.h"
#include "metaserver/backup/find.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/db/state_db.h"
#include "tools/cli/meta/backup_search.h"
#include "tools/cli/meta/connection.h"
#include "tools/cli/meta/owner.h"
#include "tools/cli/progress.h"
#include "tools/cli/setup/settings_file.h"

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

// Where the backup is to come from, and then where it has come from. A plain value.
struct RestoreSource {
  std::string name;
  bool is_cluster = false, others_are_gone = false;
  std::vector<std::string> chunkservers, silent;
};

constexpr const char* kStandbysAreNewer =
    "The cluster had standbys. One that still has its data directory has newer metadata than this backup.";

// Nothing tells a metaserver that is stopped from one that is lost, so a person is asked.
bool AreStandbysGone(const std::string& backup) {
  const auto reader = meta::BackupReader::Open(RealFiles(), backup);
  if (!reader || meta::MetadataFormat::IsAlone((*reader)->header().state_format) || !isatty(STDIN_FILENO) ||
      !isatty(STDERR_FILENO))
    return true;
  fmt::print(stderr, "{}\nHave all metaservers lost their metadata? Type 'yes' to restore: ", kStandbysAreNewer);
  std::string answer;
  return std::getline(std::cin, answer) && answer == "yes";
}

// The result holds the backup that `options` name afterwards.
std::expected<std::unique_ptr<meta::ScratchDirectory>, Failure> FetchFromCluster(ClusterCommand& command,
                                                                                 RestoreSource& source,
                                                                                 meta::RestoreOptions& options) {
  std::vector<Address> chunkservers;
  for (const std::string& text : source.chunkservers) {
    const Result<Address> address = ParseAddressOption("--chunkserver", text, kChunkPort);
    if (!address) return Fail(Failure::Usage(address.error().message));
    chunkservers.push_back(*address);
  }
  BackupSearch search(command);
  TRY(search.Find(source.name, chunkservers));
  const Status made = MakeDirectories(RealFiles(), options.dir);
  auto scratch = made ? meta::ScratchDirectory::Make(options.dir, ".fetched") : Fail(made.error());
  if (!scratch) return Fail(Failure::Of(scratch.error(), "nothing was changed"));
  options.backup = (*scratch)->path();
  TRY_ASSIGN(source.name, search.Fetch(options.backup));
  if (!source.others_are_gone && !AreStandbysGone(options.backup))
    return Fail(Failure::Of({ErrorCode::kCancelled, "nothing was changed"},
                            "start the other metaservers, and run: shoal meta standby status"));
  source.silent = search.silent();
  options.incarnation_above = std::max(options.incarnation_above, search.incarnation());
  return std::move(*scratch);
}

std::expected<meta::RestoreResult, Failure> RestoreFrom(ClusterCommand& command, RestoreSource& source,
                                                        meta::RestoreOptions options) {
  source.name = AbsolutePath(source.name);
  const std::string typed = source.name.empty() ? "--from-cluster" : source.name;
  source.is_cluster = source.is_cluster || meta::IsChunkserverDirectory(RealFiles(), source.name);
  const KeepOwner owner(options.dir);
  std::unique_ptr<meta::ScratchDirectory> fetched;
  if (source.is_cluster) {
    TRY_ASSIGN(fetched, FetchFromCluster(command, source, options));
  } else {
    const Result<std::string> backup = meta::ChooseBackup(RealFiles(), source.name);
    if (!backup) return Fail(Failure::Of(backup.error(), "name the file of one backup; nothing was changed"));
    options.backup = source.name = *backup;
  }
  ProgressLine line;
  options.progress = [&line](uint64_t done, uint64_t total) {
    line.Show(fmt::format("{} of {}", FormatSize(done), FormatSize(total)));
  };
  Result<meta::RestoreResult> restored = meta::Restore(options);
  if (!restored)
    return Fail(Failure::Of(restored.error(), NextStep(restored.error(), fetched ? typed : source.name, options.dir)));
  return std::move(*restored);
}

}  // namespace

int RunMetaRestore(const Arguments& arguments) {
  ClusterCommand command("meta restore",
                         "Restores a metaserver's data directory from a backup. The metaserver must be stopped.");
  meta::RestoreOptions options;
  RestoreSource source;
  command.options().Argument(
      "FILE", &source.name,
      "The backup; or for the newest in it, a directory of automatic ones or a chunkserver's data directory", false);
  command.options().Flag("from-cluster", &source.is_cluster,
                         "Take the newest backup that the chunkservers keep. Refused while a metaserver runs");
  command.options().Flag("others-are-gone", &source.others_are_gone,
                         "With --from-cluster at a terminal: do not ask whether the standbys are lost, too");
  command.options().List("chunkserver", &source.chunkservers,
                         "With --from-cluster: one to ask, if this machine does not have a metaserver's address",
                         "HOST[:PORT]");
  command.options().Text(
      "to", &options.dir,
      "The metaserver's data directory (default with --from-cluster: that of /etc/shoal/metaserver.conf)", "DIR");
  command.options().Flag("move-aside", &options.move_aside,
                         "Rename the metadata that is in DIR instead of refusing to replace it");
  command.options().Number(
      "incarnation-above", &options.incarnation_above,
      "Use a higher incarnation than N. Needed when the metadata was restored before, after this backup was made", 0,
      65534);
  command.options().Epilogue(
      "Names and attributes return to their state at the backup. Later writes into chunks that existed then are kept; chunks of files created later are listed by 'shoal meta unknown'. Unmount and mount every client again.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (source.name.empty() && !source.is_cluster)
    return command.Fail(Failure::Usage("FILE is missing: name a backup, or use --from-cluster"));
  if (options.dir.empty() && source.is_cluster)
    options.dir = SettingsFile::Load("metaserver").value_or(SettingsFile()).Value("data");
  if (options.dir.empty())
    return command.Fail(
        Failure::Usage("--to DIR is missing: name the metaserver's data directory", "shoal meta restore --help"));
  options.dir = AbsolutePath(options.dir);
  if (Status unlocked = CheckUnlocked(options.dir); !unlocked) return command.Fail(unlocked.error());
  auto begun = std::chrono::steady_clock::now();
  const auto restored = RestoreFrom(command, source, options);
  if (!restored) return command.Fail(restored.error());
  double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count();
  const meta::BackupHeader& header = restored->header;
  std::string text = fmt::format(
      "Restored cluster {1} in {0} from {8}, as of {2} (transaction {3}): {4} records, {5}.\n"
      "The new incarnation is {6}: older metaservers and mounts are refused. {7} closed.\n",
      options.dir, header.cluster_uuid, FormatTime(header.time_ns), header.txn, restored->trailer.records,
      FormatSize(restored->trailer.bytes), restored->incarnation, Count(restored->sessions, "session"),
      Printable(source.name));
  if (source.is_cluster) text += "Every file that has not changed since that time is back.\n";
  if (!source.silent.empty()) {
    text += fmt::format(
        "These chunkservers did not answer, and may have a newer backup: {}. The metaserver will wait for them; for one that is gone for good: shoal remove NAME --force\n",
        Printable(FirstOf(source.silent)));
  }
  if (source.is_cluster && !meta::MetadataFormat::IsAlone(header.state_format)) {
    text += fmt::format(
        "{} To use that instead, stop all metaservers, and run there:\n  shoal meta backup FILE --dir DIR\n  shoal meta restore FILE --to DIR --move-aside --incarnation-above {}\nAfter that, start them all again. 'shoal health' then says how the others become standbys.\n",
        kStandbysAreNewer, restored->incarnation);
  }
  if (!restored->moved_to.empty()) text += fmt::format("The previous metadata was moved to {}.\n", restored->moved_to);
  if (restored->lacking) text += LackingText(*restored->lacking);
  text += fmt::format(
      "Next, start shoal-metaserver. It serves clients when its {} have reported their chunks. Then mount the clients\n"
      "again, and run:\n  shoal meta check\n  shoal meta unknown\n",
      Count(restored->servers, "chunkserver"));
  return command.Answer({{"backup", source.name},
                         {"silent_servers", source.silent},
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
