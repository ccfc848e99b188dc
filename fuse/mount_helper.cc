// mount.fuse.shoal: what mount(8) runs for `mount -t fuse.shoal SOURCE DIR -o OPTIONS` and for lines of fstab:
//   mount.fuse.shoal SOURCE DIR [-sfnv] [-N namespace] [-o OPTIONS] [-t type]
// Hands all that means something over to `shoal mount`. By a link it is also what umount(8) runs, and calls `shoal
// umount`:
//   umount.fuse.shoal DIR [-nlfvr] [-N namespace] [-t type]
// Further links serve the type fuseblk.shoal, which root's mounts have in the mount table.
#include <fcntl.h>
#include <libgen.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <vector>

#include "common/base/version.h"
#include "common/os/mount_info.h"

namespace {

using shoal::BlockSource, shoal::FindMount, shoal::MountEntry, shoal::MountsOf;

// `shoal` of the same build or installation: beside this program, or in ../bin of it, else the one in PATH.
std::vector<std::string> Candidates() {
  std::vector<std::string> found;
  char self[PATH_MAX];
  ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
  if (n > 0) {
    std::string folder(self, static_cast<size_t>(n));
    folder.resize(folder.rfind('/'));
    found.push_back(folder + "/shoal");
    found.push_back(folder + "/../bin/shoal");
  }
  found.insert(found.end(), {"/usr/local/bin/shoal", "/usr/bin/shoal"});
  return found;
}

// Before Linux 5.15, a mount that shares a process shows the source of the first, and only `root` is its own.
bool IsCopyOf(const std::string& source, const MountEntry& mount) {
  const size_t colon = source.find(":/");
  if (colon == source.npos || !mount.source.starts_with(source.substr(0, colon + 2))) return false;
  const std::string directory = source.substr(colon + 1);
  return mount.root == directory || mount.root == "/shoal" + (directory == "/" ? "" : directory);
}

// `mount -a` asks again for a directory that is mounted already: it expects of every mount that it shows the root of a
// file system, and the source exactly as fstab has it (mnt_table_is_fs_mounted() in util-linux's libmount).
bool IsMounted(const std::string& source, const std::string& dir) {
  struct statx st;  // not from the kernel's cache: if its process has died, it is to be mounted anew
  if (statx(AT_FDCWD, dir.c_str(), AT_STATX_FORCE_SYNC, STATX_TYPE, &st) != 0) return false;
  const std::optional<MountEntry> mount = FindMount(dir);
  return mount && mount->is_shoal() && (BlockSource(mount->source) == BlockSource(source) || IsCopyOf(source, *mount));
}

std::vector<char*> Pointers(std::vector<std::string>& words) {
  std::vector<char*> arguments;
  for (std::string& word : words) arguments.push_back(word.data());
  arguments.push_back(nullptr);
  return arguments;
}

// Returns only if it fails.
int RunShoal(std::vector<std::string> words) {
  const std::vector<char*> arguments = Pointers(words);
  for (const std::string& program : Candidates()) {
    if (access(program.c_str(), X_OK) == 0) execv(program.c_str(), arguments.data());
  }
  execvp("shoal", arguments.data());
  std::fprintf(stderr, "%s: cannot run `shoal`: %s; is it installed and in PATH?\n", program_invocation_short_name,
               std::strerror(errno));
  return 1;
}

// mount(8) removes HOME for an ordinary user, whose client key lies there.
void RestoreHome() {
  if (const passwd* user = getuid() == 0 ? nullptr : getpwuid(getuid())) setenv("HOME", user->pw_dir, 0);
}

constexpr int kUnmountFailed = 32;  // as umount(8) exits

// Returns only if it fails.
int RunPlainUmount(std::vector<std::string> given) {
  given.insert(given.begin(), {"umount", "--internal-only", "--no-canonicalize"});
  execv("/bin/umount", Pointers(given).data());
  std::perror("umount.fuse.shoal: /bin/umount");
  return kUnmountFailed;
}

int Unmount(std::vector<std::string> given) {
  if (given.empty() || given[0].starts_with('-')) {
    std::fprintf(stderr, "usage: umount.fuse.shoal DIR [-nlfvr]\n");
    return 1;
  }
  const auto has = [&](const char* flag) { return std::ranges::count(given, flag) > 0; };
  const auto topmost = [&] { return FindMount(given[0]).value_or(MountEntry()); };
  const MountEntry mount = topmost();
  // umount(8) chooses the helper by the directory's last mount in the table, which may lie below one that was moved.
  if (!has("-N") && !mount.id.empty() && !mount.is_shoal()) return RunPlainUmount(given);
  // With -f, the kernel would cut all mounts of the process off (fuse_umount_begin() in Linux's fs/fuse/inode.c).
  // With -N, the table here does not tell whether there are others.
  if (has("-f") && (has("-N") || MountsOf(mount.device).size() > 1))
    std::ranges::replace(given, std::string("-f"), std::string("-l"));
  // Who asks for these wants no waiting, or what only umount(8) does.
  if (has("-l") || has("-f") || has("-N")) return RunPlainUmount(given);
  // Only umount(8) lets a user take another's mount away, if its line in fstab has `users`.
  if (getuid() != 0 && getuid() != mount.owner) return RunPlainUmount(given);

  // The mount gives up by itself when the servers take nothing.
  const pid_t child = fork();
  if (child == 0) _exit(RunShoal({"shoal", "umount", "--timeout=1d", given[0]}));
  if (int status = 0; waitpid(child, &status, 0) != child || status != 0)
    return has("-r") && topmost().id == mount.id ? RunPlainUmount(given) : kUnmountFailed;
  if (has("-v")) std::fprintf(stderr, "umount: %s unmounted\n", given[0].c_str());
  return 0;
}

}  // namespace

int main(int argc, char** argv) {
  if (std::string_view(program_invocation_short_name).starts_with("umount")) return Unmount({argv + 1, argv + argc});
  std::vector<std::string> words{"shoal", "mount"};
  std::vector<std::string> places;
  bool fake = false, remount = false;
  for (int i = 1; i < argc; ++i) {
    std::string word = argv[i];
    bool has_value = word == "-o" || word == "-N" || word == "-t";
    if (has_value && i + 1 == argc) {
      std::fprintf(stderr, "mount.fuse.shoal: %s needs a value\n", word.c_str());
      return 1;
    }
    if (word == "--version") {
      std::printf("mount.fuse.shoal %s\n", shoal::Version());
      return 0;
    }
    if (word == "-o") {
      words.insert(words.end(), {"-o", argv[++i]});
      remount = remount || ("," + words.back() + ",").find(",remount,") != word.npos;
    } else if (has_value) {
      ++i;
    } else if (word.starts_with('-') && word.size() > 1) {
      fake = fake || word.find('f') != word.npos;
    } else {
      places.push_back(word);
    }
  }
  if (places.size() != 2) {
    std::fprintf(
        stderr,
        "usage: mount.fuse.shoal SOURCE DIR [-o OPTIONS]\nSOURCE is HOST[:PORT][,HOST...][:/subdir], or 'none' to use /etc/shoal/client.conf\n");
    return 1;
  }
  if (fake) return 0;  // mount(8) only wants to know whether it would be run
  if (!remount && IsMounted(places[0], places[1])) {
    std::printf("mount.fuse.shoal: %s is mounted at %s already\n", places[0].c_str(), places[1].c_str());
    return 0;
  }
  words.insert(words.end(), places.begin(), places.end());
  RestoreHome();
  return RunShoal(std::move(words));
}
