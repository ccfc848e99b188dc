// AreaCommand: what the commands for trash, quotas, clones and snapshots share.
#pragma once

#include <deque>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>

#include "client/api/shared.h"
#include "client/trees/tree_work.h"
#include "tools/cli/areas/area_list.h"
#include "tools/cli/areas/location.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/progress.h"

namespace shoal::cli {

inline constexpr const char* kDirHelp = "A directory under a mount, or shoal:/a/b";

// One run of such a command: declare, Parse, Connect, call fs(), then Answer or Fail. Long calls show their progress at
// a terminal, and Ctrl-C gives them up. Owner: the command; main's thread. What is declared must outlive Connect.
class AreaCommand {
 public:
  AreaCommand(const std::string& verb, const std::string& summary);
  ~AreaCommand();

  Options& options() { return command_.options(); }
  ClientSettings& settings() { return command_.settings(); }
  bool json() const { return command_.json(); }

  // An argument, or an option if `name` begins with "--". Connect fills it, if it is given.
  void Path(const std::string& name, Location* into, const std::string& help, PathUse use = {}, bool required = true);
  // An option that Parse fills, if it is given. `value`: what --help calls it.
  template <typename T>
  void Value(const std::string& name, std::optional<T>* into, Result<T> (*parse)(const std::string&),
             const std::string& help, const std::string& value) {
    Declare(name, help, value, [into, parse](const std::string& text) -> Status {
      TRY_ASSIGN(*into, parse(text));
      return {};
    });
  }
  // The same for a point in time. After Connect, "2 hours ago" is by the cluster's clock.
  void Moment(const std::string& name, std::optional<FileTime>* into, const std::string& help);

  // A value: end now with it.
  std::optional<int> Parse(const Arguments& arguments);
  // To the one cluster of all paths.
  std::optional<Failure> Connect();
  // Both of these.
  std::optional<int> Start(const Arguments& arguments);

  // Goes on in a new session, with the feed. The old one has leases on the path's directories, for which their writers
  // would wait if this process were suspended.
  FsStatus ShedLeases(ChangeFeed& feed);

  FileSystem& fs() { return *fs_; }
  // Sends a request about a directory with one of the engine's functions, as in Ask(&Engine::SetArea, dir, request).
  template <typename Request, typename Response>
  FsResult<Response> Ask(Task<Result<Response>> (client::Engine::*call)(const client::Cred&, const Request&),
                         const Location& directory, Request request) {
    TRY_ASSIGN(const FileInfo info, fs_->Stat(directory.path));
    api_internal::Shared& shared = api_internal::Shared::Of(*fs_);
    if (!api_internal::IsLive(shared, InodeId(info.inode)))
      return api_internal::Refused<FsResult<Response>>(ErrorCode::kReadOnly, "it is in a snapshot");
    request.set_inode(info.inode);
    return api_internal::ToFsResult(shared.Run((shared.engine->*call)(shared.cred, request)));
  }
  // When the command began; by the cluster's clock if it was given a time or --keep.
  FileTime now() const { return FileTime(Duration(now_ns_)); }
  // As ListAreas; all of them for a path that was not given.
  FsResult<AreaList> AreasOver(const Location& location, bool exact);
  // A usage error if --since lies after the cluster's present.
  std::optional<Failure> CheckSince(std::optional<FileTime> since) const;
  // What the progress line says: "Cloning".
  void Doing(std::string what) { doing_ = std::move(what); }
  // For callbacks: counts one name. False: the user has interrupted the command.
  bool Step();
  // A command line for the same cluster: "shoal VERB PATH REST".
  std::string Suggest(const std::string& verb, const Location& location, const std::string& rest = {}) const;

  // Ends the session first, and fails if that does or Step has returned false. `object` gets the "path".
  int Answer(const Location& location, const nlohmann::ordered_json& object, const std::string& text,
             int exit = kExitDone);
  // In its place, for a command that prints lines as it goes.
  void PrintLine(const nlohmann::ordered_json& object) const { command_.PrintLine(object); }
  int Fail(const Failure& failure);
  // "cannot WHAT PATH: why". Without `next`, what usually helps after that error.
  int Fail(const std::string& what, const Location& location, const FsError& error, std::string next = {});

 private:
  struct DeclaredPath {
    std::string name, text;
    Location* into;
    PathUse use;
  };
  struct DeclaredValue {
    std::string name, text;
    std::function<Status(const std::string&)> read;
  };

  void Declare(const std::string& name, const std::string& help, const std::string& value,
               std::function<Status(const std::string&)> read);
  std::optional<Failure> ReadValues();
  std::expected<ClientSettings, Failure> FindCluster();
  void ShowProgress(const Progress& done);
  FsStatus End();

  ClusterCommand command_;
  std::deque<DeclaredPath> paths_;
  std::deque<DeclaredValue> values_;
  std::string cluster_flags_;  // as on the command line
  int64_t now_ns_;
  ConnectOptions how_;
  std::unique_ptr<FileSystem> fs_;
  ProgressLine progress_;
  std::string doing_ = "Waiting for the cluster";
  uint64_t steps_ = 0;
  bool cut_short_ = false;
};

inline int64_t NanosecondsOf(FileTime time) { return time.time_since_epoch().count(); }
// Refuses a limit that would delete something and may have the wrong unit, such as 6m for six months.
Failure LikelySlip(std::string effect);
// The same for a --keep. `what`: "3 snapshots".
Failure KeepWouldDelete(std::chrono::seconds keep, const std::string& what);
// As FileTypeName.
const char* TypeName(FileType type);

}  // namespace shoal::cli
