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

// One run of a command for trash, quotas, clones or snapshots. The command declares its paths and options, calls Parse
// and Connect, works through fs(), and ends with Answer or Fail. Long calls show their progress on a terminal, and
// Ctrl-C cancels them. Used only on the main thread. The variables passed to the declarations must stay alive until
// Connect returns.
class AreaCommand {
 public:
  AreaCommand(const std::string& verb, const std::string& summary);
  ~AreaCommand();

  Options& options() { return command_.options(); }
  ClientSettings& settings() { return command_.settings(); }
  bool json() const { return command_.json(); }

  // Declares a path argument, or a path option if `name` begins with "--". If the user gives it, Connect resolves it
  // into `*into`.
  void Path(const std::string& name, Location* into, const std::string& help, PathUse use = {}, bool required = true);
  // Declares an option. If the user gives it, Parse converts it with `parse` and stores it in `*into`. `value` is the
  // placeholder that --help shows.
  template <typename T>
  void Value(const std::string& name, std::optional<T>* into, Result<T> (*parse)(const std::string&),
             const std::string& help, const std::string& value) {
    Declare(name, help, value, [into, parse](const std::string& text) -> Status {
      TRY_ASSIGN(*into, parse(text));
      return {};
    });
  }
  // Declares an option whose value is a point in time. Connect evaluates it again, so that "2 hours ago" is relative to
  // the cluster's clock.
  void Moment(const std::string& name, std::optional<FileTime>* into, const std::string& help);

  // Parses the command line. Returns an exit status if the command should end now, as after --help or a usage error.
  std::optional<int> Parse(const Arguments& arguments);
  // Resolves the declared paths and connects to their cluster. Fails if they are in different clusters.
  std::optional<Failure> Connect();
  // Calls Parse and then Connect. Returns an exit status if the command should end now.
  std::optional<int> Start(const Arguments& arguments);

  // Gives up this command's cache leases, by moving the command and `feed` to a new metaserver session and closing the
  // old one. Otherwise, if this process were suspended, clients that change the path's directories would have to wait
  // for those leases.
  FsStatus ShedLeases(ChangeFeed& feed);

  FileSystem& fs() { return *fs_; }
  // Sends a request about a directory through a method of the client's core (client::Engine), as in
  // Ask(&Engine::SetArea, dir, request).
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
  // Returns the time at which the command began. It is read from the cluster's clock if --since, --before or --keep was
  // given.
  FileTime now() const { return FileTime(Duration(now_ns_)); }
  // Returns the directories at or above `location` that have a trash, quota, snapshots or change feed, or all such
  // directories if the user gave no path. With `exact`, their usage includes writes that clients have buffered.
  FsResult<AreaList> AreasOver(const Location& location, bool exact);
  // Returns a usage error if `since` is in the future by the cluster's clock.
  std::optional<Failure> CheckSince(std::optional<FileTime> since) const;
  // Sets the text of the progress line, such as "Cloning".
  void Doing(std::string what) { doing_ = std::move(what); }
  // Adds one to the progress line's count of processed entries; meant for per-entry callbacks. Returns false if the
  // user has interrupted the command.
  bool Step();
  // Returns a command line to suggest to the user: "shoal VERB PATH REST", plus the options that selected this cluster.
  std::string Suggest(const std::string& verb, const Location& location, const std::string& rest = {}) const;

  // Closes the session, prints the result (`text`, or `object` with "path" added for --json) and returns the exit
  // status. Reports a failure instead if closing fails or Step has returned false.
  int Answer(const Location& location, const nlohmann::ordered_json& object, const std::string& text,
             int exit = kExitDone);
  // Prints one JSON line. A command that streams its results uses this instead of Answer.
  void PrintLine(const nlohmann::ordered_json& object) const { command_.PrintLine(object); }
  int Fail(const Failure& failure);
  // Reports "cannot WHAT PATH: why" and returns the exit status. `next` is the advice to print; if it is empty, the
  // usual advice for that error is used.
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
  std::string cluster_flags_;  // the --config, --meta and --key options that the user gave, for Suggest
  int64_t now_ns_;
  ConnectOptions how_;
  std::unique_ptr<FileSystem> fs_;
  ProgressLine progress_;
  std::string doing_ = "Waiting for the cluster";
  uint64_t steps_ = 0;
  bool cut_short_ = false;
};

inline int64_t NanosecondsOf(FileTime time) { return time.time_since_epoch().count(); }
// Returns the error for a limit that would delete data and may have been typed with the wrong unit, such as 6m
// (minutes) for six months. `effect` says what would be deleted.
Failure LikelySlip(std::string effect);
// Returns the failure that refuses a --keep value which would delete `what`, such as "3 snapshots", at once.
Failure KeepWouldDelete(std::chrono::seconds keep, const std::string& what);
// Returns the name of a file type, as FileTypeName does for a mode.
const char* TypeName(FileType type);

}  // namespace shoal::cli
