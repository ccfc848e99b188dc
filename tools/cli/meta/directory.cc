// shoal meta init|adopt|set-aside --dir DIR: commands on the data directory of a stopped metaserver.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/daemon/server_main.h"
#include "common/os/encryption.h"
#include "metaserver/db/state_db.h"
#include "metaserver/server/founding.h"
#include "metaserver/standby/member_file.h"
#include "tools/cli/command.h"
#include "tools/cli/meta/owner.h"

namespace shoal::cli {
namespace {

// Parses the command line, stores the absolute path of --dir in `dir`, and checks that no metaserver has that directory
// locked. Returns an exit code if the command should end.
std::optional<int> ParseDirectory(Command& command, const Arguments& arguments, std::string* dir) {
  command.options().Text("dir", dir, "The metaserver's data directory", "DIR");
  if (auto exit = command.Parse(arguments)) return exit;
  if (dir->empty()) {
    return command.Fail(Failure::Usage("--dir DIR is missing: name the metaserver's data directory",
                                       fmt::format("shoal {} --help", command.verb())));
  }
  *dir = AbsolutePath(*dir);
  if (Status unlocked = CheckUnlocked(*dir); !unlocked) return command.Fail(unlocked.error());
  return std::nullopt;
}

bool HasMetadata(const std::string& dir) {
  return RealFiles().Exists(dir + "/db/CURRENT").value_or(false) || meta::standby::IsMember(RealFiles(), dir);
}

// Marks `dir` so that the metaserver creates a new file system there. Leftover files are moved aside, since the
// metaserver would take an old event log as a sign of lost metadata. Returns the directory that they were moved to, or
// "" if there were none.
Result<std::string> PrepareNew(const std::string& dir) {
  const KeepOwner owner(dir);
  TRY(MakeDirectories(RealFiles(), dir));
  TRY_ASSIGN(std::string folder, meta::SetAside(RealFiles(), dir));
  TRY(meta::SaveFounding(RealFiles(), dir, {.state = meta::Founding::State::kInit}));
  return folder;
}

}  // namespace

int RunMetaInit(const Arguments& arguments) {
  Command command("meta init", "Lets a metaserver make a new, empty file system where there has been another.");
  command.options().Epilogue(
      "The metaserver makes it at its next start. The first start of a cluster needs no such command.\nChunkservers and mounts of the old file system stay out of the new one, and keep what they have.");
  std::string dir;
  if (auto exit = ParseDirectory(command, arguments, &dir)) return *exit;
  const Status own = meta::ExpectNothingForeign(RealFiles(), dir);
  if (!own && own.error().code != ErrorCode::kNotFound) return command.Fail(own.error());
  if (meta::HasState(dir) || HasMetadata(dir)) {
    return command.Fail(Error{ErrorCode::kNotEmpty, dir + " has metadata, or can't be read; nothing was changed"},
                        "to keep it and start anew all the same, first run: shoal meta set-aside --dir " + Quoted(dir));
  }
  const Result<std::string> folder = PrepareNew(dir);
  if (!folder) return command.Fail(folder.error());
  const std::string moved =
      folder->empty() ? "" : fmt::format("What was left there is now in {}.\n", Printable(*folder));
  return command.Answer(
      {{"directory", dir}},
      moved + fmt::format("At its next start the metaserver makes a new, empty file system in {},\n"
                          "unless it has a join setting, or another metaserver answers.\n"
                          "Chunkservers of the old one need new data directories, and clients must mount again.\n",
                          Printable(dir)));
}

int RunMetaAdopt(const Arguments& arguments) {
  Command command("meta adopt",
                  "Lets a metaserver serve the file system in its directory, although it knows of another.");
  command.options().Epilogue(
      "It holds for the metaserver's next start, after which this file system is the known one.");
  std::string dir;
  if (auto exit = ParseDirectory(command, arguments, &dir)) return *exit;
  if (!HasMetadata(dir)) {
    return command.Fail(Error{ErrorCode::kNotFound, dir + " has no metadata"},
                        "mount its disk; for a new, empty file system: shoal meta init --dir " + Quoted(dir));
  }
  const KeepOwner owner(dir);
  const auto lock = meta::LockStateDirectory(dir);
  if (!lock) return command.Fail(lock.error());
  const Status saved = meta::SaveFounding(RealFiles(), dir, {.state = meta::Founding::State::kAdopt});
  if (!saved) return command.Fail(saved.error());
  return command.Answer(
      {{"directory", dir}},
      fmt::format("From its next start on, the metaserver serves the file system in {}.\n", Printable(dir)));
}

int RunMetaSetAside(const Arguments& arguments) {
  Command command("meta set-aside",
                  "Moves a stopped metaserver's metadata out of the way, so that it can join the others anew.");
  command.options().Epilogue(
      "Nothing is deleted: all goes into a new folder .before-TIME in the same directory. To undo it, move that folder's contents back.");
  std::string dir;
  if (auto exit = ParseDirectory(command, arguments, &dir)) return *exit;
  if (const Status own = meta::ExpectNothingForeign(RealFiles(), dir); !own) return command.Fail(own.error());
  const Result<std::string> folder = [&dir] {
    const KeepOwner owner(dir);
    return meta::SetAside(RealFiles(), dir);
  }();
  if (!folder) return command.Fail(folder.error());
  return command.Answer(
      {{"directory", dir}, {"moved_aside_to", *folder}},
      folder->empty()
          ? fmt::format("{} has no metadata: nothing was changed.\n", Printable(dir))
          : fmt::format("The metadata was moved to {}. Keep it until the cluster serves all your files without it.\n"
                        "At its next start the metaserver joins the others.\n",
                        Printable(*folder)));
}

}  // namespace shoal::cli
