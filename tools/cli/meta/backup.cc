// shoal meta backup FILE: a consistent copy of the metadata while it is served.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/base/clock.h"
#include "common/daemon/server_main.h"
#include "common/os/encryption.h"
#include "common/proto/admin.pb.h"
#include "common/proto/backup.pb.h"
#include "common/report/server_list.h"
#include "common/report/values.h"
#include "metaserver/backup/write.h"
#include "metaserver/db/state_db.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/flush_mounts.h"
#include "tools/cli/meta/owner.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {

// Shows how far it is.
class BackupProgress {
 public:
  explicit BackupProgress(uint64_t estimated) : estimated_(estimated) {}
  Status Show(uint64_t done) {
    const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begun_).count();
    line_.Show(fmt::format("{} of about {}, {}/s", FormatSize(done), FormatSize(std::max(done, estimated_)),
                           FormatSize(static_cast<uint64_t>(static_cast<double>(done) / std::max(seconds, 0.001)))));
    return {};
  }

 private:
  const uint64_t estimated_;
  const SteadyTime begun_ = std::chrono::steady_clock::now();
  ProgressLine line_;
};

void WarnOfUnkeptChunks(ClusterCommand& command, const Error& why) {
  command.Warn(fmt::format(
      "the metaserver's directory can't take a note of this backup ({}), so old chunks that only the backup names may be deleted: take a new backup once the metaserver can write again",
      why.message));
}

Result<meta::WrittenBackup> Backup(ClusterCommand& command, MetaConnection& metaserver, const std::string& file) {
  TRY_ASSIGN(auto copy, metaserver.Call<pb::MetaBackupOpenResponse>(pb::META_BACKUP_OPEN, pb::MetaBackupOpenRequest()));
  BackupProgress progress(copy.estimated_bytes());
  meta::BackupSource source{.time_ns = WallClock(), .newest_file = copy.newest_file()};
  source.read = [&](const std::string& after) {
    pb::MetaBackupReadRequest request;
    request.set_id(copy.id());
    request.set_after(after);
    return metaserver.Call<pb::MetaBackupReadResponse>(pb::META_BACKUP_READ, request);
  };
  source.written = [&](uint64_t bytes) { return progress.Show(bytes); };
  Result<meta::WrittenBackup> written = meta::WriteBackup(RealFiles(), file, source);
  pb::MetaBackupCloseRequest close;
  close.set_id(copy.id());
  const auto closed = metaserver.Call<pb::MetaBackupCloseResponse>(pb::META_BACKUP_CLOSE, close, 5s);
  if (written && !closed && closed.error().code == ErrorCode::kReadOnly) WarnOfUnkeptChunks(command, closed.error());
  return written;
}

// Of a stopped metaserver, whose database is not changed.
Result<meta::WrittenBackup> BackupOfDirectory(ClusterCommand& command, const std::string& dir,
                                              const std::string& file) {
  TRY(CheckUnlocked(dir));
  if (!meta::HasState(dir)) return Fail(ErrorCode::kInvalidArgument, dir + " does not contain a metaserver's data");
  const KeepOwner owner(dir);
  TRY_ASSIGN(const auto lock, meta::LockStateDirectory(dir));
  TRY_ASSIGN(const auto scratch, meta::ScratchDirectory::Make(dir, "check"));
  TRY_ASSIGN(const auto copy, meta::StateDb::OpenCopy(dir + "/db", scratch->path()));
  if (const Status noted = meta::NoteManualBackup(RealFiles(), dir); !noted) WarnOfUnkeptChunks(command, noted.error());
  BackupProgress progress(0);
  return meta::WriteBackup(
      RealFiles(), file,
      {.read = [&](const std::string& after) { return meta::ReadBackupPiece(copy->db(), nullptr, after); },
       .written = [&](uint64_t bytes) { return progress.Show(bytes); },
       .time_ns = WallClock()});
}

int BackUpToCluster(ClusterCommand& command) {
  if (auto exit = command.Connect()) return *exit;
  FlushMounts(command, command.settings());
  const auto made =
      command.metaserver().Call<pb::BackUpToClusterResponse>(pb::BACK_UP_TO_CLUSTER, pb::BackUpToClusterRequest(), 1h);
  if (!made) return command.Fail(made.error(), "shoal health");
  const std::vector<std::string> servers(made->servers().begin(), made->servers().end());
  return command.Answer(
      {{"servers", servers}, {"time", FormatTime(made->time_ns())}, {"bytes", made->bytes()}},
      fmt::format("The metadata ({}) is backed up to {}. The metaserver keeps that backup up to date.\n",
                  FormatSize(made->bytes()), FirstOf(servers)));
}

}  // namespace

int RunMetaBackup(const Arguments& arguments) {
  ClusterCommand command(
      "meta backup",
      "Writes a consistent copy of a running cluster's metadata (names, attributes, places of chunks) to FILE.");
  std::string file, dir;
  command.options().Argument("FILE", &file, "The backup to create; it must not exist yet", false);
  bool to_cluster = false;
  command.options().Flag("to-cluster", &to_cluster,
                         "In place of FILE: have chunkservers keep a backup, now and from now on");
  command.options().Text("dir", &dir, "Read the data directory of a stopped metaserver instead", "DIR");
  command.options().Epilogue(
      "File data is not included: it is on the chunkservers. Keep the backup on another machine. When it is written, it is read again from the disk and compared with its checksums. 'shoal meta check FILE' also checks that the metadata in it is consistent.\nThe metaserver can make backups by itself: see --backup of shoal-metaserver.");
  if (auto exit = command.Parse(arguments)) return *exit;
  if (to_cluster && !(file + dir).empty())
    return command.Fail(Failure::Usage("--to-cluster takes neither FILE nor --dir"));
  if (to_cluster) return BackUpToCluster(command);
  if (file.empty()) return command.Fail(Failure::Usage("FILE is missing"));
  file = AbsolutePath(file);
  auto metaserver = dir.empty() ? MetaConnection::Connect(command.settings(), "meta backup") : nullptr;
  if (!metaserver) return command.Fail(metaserver.error());
  auto begun = std::chrono::steady_clock::now();
  auto written =
      dir.empty() ? Backup(command, **metaserver, file) : BackupOfDirectory(command, AbsolutePath(dir), file);
  if (!written) {
    if (written.error().code == ErrorCode::kExists)
      return command.Fail(written.error(), "name a file that does not exist yet: a backup is never overwritten");
    bool again = IsRetryable(written.error().code) || written.error().code == ErrorCode::kNotFound;
    return command.Fail(written.error(), again ? "run it again; the incomplete backup was deleted"
                                               : "the incomplete backup was deleted");
  }
  double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count();
  const auto& [header, trailer] = *written;
  auto rate = static_cast<uint64_t>(static_cast<double>(trailer.bytes) / std::max(seconds, 0.001));
  return command.Answer(
      {{"path", file},
       {"cluster", header.cluster_uuid},
       {"incarnation", header.incarnation},
       {"transaction", header.txn},
       {"time", FormatTime(header.time_ns)},
       {"records", trailer.records},
       {"bytes", trailer.bytes},
       {"digest", fmt::format("{:016x}", trailer.digest)},
       {"bytes_per_second", rate},
       {"took_seconds", seconds}},
      fmt::format("Wrote {}, the metadata of cluster {} as of transaction {}:\n{} records, {} in {:.1f} s ({}/s).\n",
                  file, header.cluster_uuid, header.txn, trailer.records, FormatSize(trailer.bytes), seconds,
                  FormatSize(rate)));
}

}  // namespace shoal::cli
