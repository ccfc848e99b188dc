// The part of `shoal setup` that checks and creates the servers' data directories.
#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>

#include "common/base/printable.h"
#include "common/daemon/server_main.h"
#include "common/os/files.h"
#include "common/os/mount_info.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

bool IsWithin(const std::string& path, const std::string& top) {
  return top == "/" || (path + "/").starts_with(top + "/");
}

std::vector<std::string> ContentsOf(const std::string& directory) {
  std::vector<std::string> names = RealFiles().List(directory).value_or(std::vector<std::string>());
  std::erase(names, "lost+found");
  return names;
}

Status MakeForServers(const std::string& directory) {
  const passwd* user = getpwnam("shoal");
  if (!user) return Fail(ErrorCode::kNotFound, "there is no user 'shoal', which Shoal's packages make");
  TRY(MakeDirectories(RealFiles(), directory));
  if (chown(directory.c_str(), user->pw_uid, user->pw_gid) != 0 || chmod(directory.c_str(), 0750) != 0)
    return Fail(ErrnoError(errno, "can't give " + directory + " to the user shoal"));
  return {};
}

// Returns whose data directory this is, or "" if it is not in a cluster yet.
std::string MemberOf(const std::string& directory) {
  const DirectoryIdentity identity = IdentityIn(directory);
  return identity.cluster_uuid.empty() ? "" : identity.server_uuid;
}

// A chunkserver does not start with the directories of two servers.
Outcome CheckSameServer(const std::string& directory, const std::vector<std::string>& known) {
  const std::string server = MemberOf(directory);
  for (const std::string& other : known) {
    if (const std::string own = MemberOf(other); server.empty() || own.empty() || own == server) continue;
    return Refusal(
        fmt::format("{} has the data of another chunkserver than {}, and one server can't use both", directory, other),
        fmt::format("to serve that data, put all disks of its server into a machine without a chunkserver, and run "
                    "'shoal setup' there; to reuse only the space, remove that server with 'shoal remove', wait until "
                    "'shoal fsck' finds nothing lost, and name an empty directory in the place of {}",
                    Quoted(directory)));
  }
  return {};
}

// Before Linux 7.0 (its commit 1308255bbf84), fsync on ext4 without a journal does not always write the inode, so a
// power cut can take synced data.
Outcome CheckSyncsHold(const std::string& directory) {
  const MountEntry mount = MountUnder(BehindLinks(directory));
  std::error_code no_block_device;
  const std::string name = std::filesystem::read_symlink("/sys/dev/block/" + mount.device, no_block_device).filename();
  const std::string journal = ReadTextFile("/sys/fs/ext4/" + name + "/journal_task").value_or("");
  utsname kernel{};
  if (!journal.starts_with("<none>") || uname(&kernel) != 0 || strverscmp(kernel.release, "7.0") >= 0) return {};
  return Refusal(
      directory + " is on ext4 without a journal, where this kernel can lose synced data at a power cut",
      fmt::format("unmount {}, run 'tune2fs -O has_journal /dev/{}', and mount it again", mount.mountpoint, name));
}

Outcome PlanNewDirectory(Plan& plan, const std::string& server, const std::string& directory) {
  if (directory.empty() || directory.contains(',') || directory.contains(":capacity=") || directory.ends_with(' ') ||
      Printable(directory) != directory)
    return Refusal(fmt::format("'{}' can't be the name of a data directory", Printable(directory)),
                   "name another, and set any capacity in the configuration file");
  if (const MountEntry mount = MountUnder(BehindLinks(directory)); mount.is_shoal())
    return Refusal(
        fmt::format("{} is in the Shoal mount {}, where no server can keep its data", directory, mount.mountpoint),
        "name a directory on a local disk; to mount Shoal at each boot: shoal setup --mount " +
            Quoted(mount.mountpoint));
  std::error_code ignored;
  const std::string parent = std::filesystem::path(directory).parent_path();
  if (!std::filesystem::is_directory(parent, ignored))
    return Refusal(parent + " does not exist", "mount its disk, or check the name");
  if (std::filesystem::exists(directory, ignored) && !std::filesystem::is_directory(directory, ignored))
    return Refusal(directory + " is not a directory",
                   "make a file system on the disk, mount it, and name a directory there");
  const passwd* user = getpwnam("shoal");
  const std::vector<std::string> names = ContentsOf(directory);
  if (names.empty()) {
    TRY(CheckSyncsHold(directory));
    plan.Add(fmt::format("make {} a directory of the user shoal", directory),
             [directory] { return OutcomeOf(MakeForServers(directory)); });
  } else if (std::ranges::count(names, server == "chunkserver" ? "identity" : "db") == 0) {
    return Refusal(fmt::format("{} has other files, such as {}", directory, Printable(names.front())),
                   "name a new directory, such as " + Quoted(directory + "/shoal"));
  } else if (struct stat st{}; stat(directory.c_str(), &st) == 0 && user && st.st_uid != user->pw_uid) {
    return Refusal(directory + " does not belong to this system's user shoal", "chown -R shoal: " + Quoted(directory));
  }
  return {};
}

}  // namespace

DirectoryIdentity IdentityIn(const std::string& directory) {
  return ReadIdentity(RealFiles(), directory).value_or(std::nullopt).value_or(DirectoryIdentity());
}

std::vector<std::string> DirectoriesIn(const SettingsFile& file) {
  std::vector<std::string> directories = file.List("data");
  for (std::string& one : directories) one = AbsolutePath(one.substr(0, one.rfind(":capacity=")));
  return directories;
}

Outcome CheckHidesNoData(const Plan& plan, const std::string& mountpoint) {
  const std::string top = BehindLinks(mountpoint);
  for (const std::string& directory : plan.new_directories) {
    if (IsWithin(BehindLinks(directory), top))
      return Refusal(fmt::format("{} can't hold a server's data and be in Shoal's mount, too", directory),
                     "for a mount alone: shoal setup --mount " + Quoted(mountpoint));
  }
  for (const std::string server : {"chunkserver", kSsdSettings, "metaserver"}) {
    TRY_ASSIGN(const SettingsFile file, LoadSettings(server));
    for (const std::string& directory : DirectoriesIn(file)) {
      if (!IsWithin(BehindLinks(directory), top)) continue;
      const std::string drain = ContentsOf(directory).empty() ? "" : "empty it with 'shoal drain', ";
      return Refusal(fmt::format("the mount would hide {}, a data directory of the {}", directory, server),
                     server == "metaserver"
                         ? "name another directory"
                         : fmt::format("name another directory; if that one was meant as the mount point, {}delete its "
                                       "line in {}, and restart the chunkserver",
                                       drain, file.path()));
    }
  }
  return {};
}

Outcome PlanDirectories(Plan& plan, const std::string& server, const std::vector<std::string>& wanted,
                        SettingsFile* file) {
  const std::vector<std::string> packaged{"/var/lib/shoal/" + server};
  const bool unused = file->List("data") == packaged && ContentsOf(packaged[0]).empty();
  if (unused && !wanted.empty() && std::ranges::count(wanted, packaged[0]) == 0) file->Disable("data");
  const bool has_none = wanted.empty() && file->List("data").empty();
  for (const std::string& directory : has_none ? packaged : wanted) {
    const std::vector<std::string> known = DirectoriesIn(*file);
    const std::string real = BehindLinks(directory);
    // Never create a directory that is already configured: if it is missing, its disk may be missing too.
    if (std::ranges::count(known, real, BehindLinks) > 0) continue;
    for (const std::string& other : known) {
      if (server == "metaserver" || IsWithin(real, BehindLinks(other)) || IsWithin(BehindLinks(other), real))
        return Refusal(fmt::format("the {} can't use both {} and {}", server, other, directory),
                       "leave one out, or edit " + file->path());
    }
    TRY(CheckSameServer(directory, known));
    TRY(PlanNewDirectory(plan, server, directory));
    file->Add("data", directory);
    plan.new_directories.push_back(directory);
  }
  for (const std::string& directory : server == "chunkserver" ? DirectoriesIn(*file) : wanted) {
    // Warn if the directory is on the system disk. Compare devices from the mount table, because the subvolumes of one
    // btrfs differ in st_dev.
    if (MountUnder(BehindLinks(directory)).device == MountUnder("/").device)
      plan.command.Warn(
          fmt::format("warning: {} is on the system disk, which Shoal may fill. Is its own disk mounted?", directory));
  }
  return {};
}

}  // namespace shoal::cli::setup
