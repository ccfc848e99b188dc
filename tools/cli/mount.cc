// shoal mount [SOURCE] DIR [-o ...] [-f]; also what mount.fuse.shoal runs.
#include "fuse/mount.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/base/version.h"
#include "common/daemon/server_main.h"
#include "fuse/mounting/remount.h"
#include "tools/cli/cluster.h"
#include "tools/cli/command.h"

namespace shoal::cli {
namespace {

// What stood on the command line besides the client's settings.
struct MountArguments {
  std::vector<std::string> places;  // [SOURCE] DIR
  std::vector<std::string> words;   // of -o, in order
  bool foreground = false, upgrade = false;
  Duration timeout = kMountTimeout;
  std::string log_file, log_level = "info", pid_file, socket;
  uint32_t inherit = 0;
};

void Declare(Options& options, ClientSettings& settings, MountArguments& mount) {
  options.ConfigFile("/etc/shoal/client.conf");
  options.CommandLineOnly(false);
  options.List("o,options", &mount.words,
               "Mount options, separated by commas (see below); added to those in the configuration file", "WORDS",
               true);
  options.CommandLineOnly(true);
  options.Flag("f,foreground", &mount.foreground, "Stay in the foreground; Ctrl-C unmounts");
  options.Text("pid-file", &mount.pid_file, "Write the process id of the mount to FILE", "FILE");
  options.Flag("upgrade", &mount.upgrade, "Hand the mount on DIR, or every mount, to this program without unmounting");
  options.Text("socket", &mount.socket, "For supervisors, with -f: take over the mount that listens here, and listen",
               "PATH");
  options.Number("inherit", &mount.inherit, "With --socket: recover the mount from N descriptors, numbered from 3", 0,
                 8);
  options.CommandLineOnly(false);
  options.List("meta", &settings.meta, kMetaHelp, "HOST:PORT");
  options.Text("key", &settings.key, "File with the cluster's secret key", "FILE");
  options.Time("timeout", &mount.timeout, "How long calls wait for servers that are down before they fail");
  options.Text("log-file", &mount.log_file,
               "Log file (default: /var/log/shoal/mount-DIR.log; for ordinary users under ~/.local/state/shoal)",
               "FILE");
  options.Choice("log-level", &mount.log_level, {"debug", "info", "warning", "error"},
                 "Log messages of this level and above");
  options.CommandLineOnly(true);
  for (const std::string& name : MountKeys()) options.KnownInFile(name);
  options.Arguments("[SOURCE] DIR", &mount.places,
                    "SOURCE is HOST[:PORT][,HOST...][:/subdir], DIR an existing directory", !mount.upgrade);
  options.Epilogue(
      "Mount options:\n"
      "  ro, noatime, noexec    As in mount(8); also nosymfollow, suid and dev. The default is nosuid,nodev\n"
      "  allow_suid, allow_dev  suid and dev for mount(8) and fstab, which don't pass those two on\n"
      "  remount                Change the options above on a mount that is in use\n"
      "  allow_other            Let other users in; the default for root, unless noallow_other is given\n"
      "  sync                   Every write waits for the disks\n"
      "  dirsync                Every change to a directory waits for the metaserver's disk\n"
      "  flush_on_close         close waits until the servers have the data; the default for users and in containers\n"
      "  noflush_on_close       close waits only with flush_on_close; a job that does not unmount may lose files\n"
      "  nosharecache           Get a separate process, even if another mount shows the same files\n"
      "  stable_inodes          For backups of .snapshots/NAME: show the same inode numbers for every snapshot\n"
      "  cache_root_acl         Save other users a request for each absolute path; for root, without -f\n"
      "  timeout=TIME           As --timeout; likewise config=FILE, key=FILE and pid_file=FILE\n"
      "  log=FILE               As --log-file; likewise log_level=LEVEL\n"
      "  http=HOST:PORT         Serve /metrics and /healthz at this address\n"
      "  fsname=TEXT            The source that df and findmnt show\n"
      "  read_ahead=SIZE        Kernel read-ahead, in root's mounts (4MiB); 0 also stops prefetching small files\n"
      "  cache=DIR              Keep what is read in this directory on a local disk; needs cache_size\n"
      "  cache_size=SIZE        The space that the cache may take there, such as 800G\n"
      "  threads=N              Threads that share large reads and writes (half of the processors, at most 8)\n"
      "  attr_timeout=SECONDS   Longest time that the kernel caches attributes (15, the maximum)\n"
      "  entry_timeout=SECONDS  The same for names (2); negative_timeout is for names that don't exist\n"
      "Other standard options of mount(8) and fstab are accepted and ignored.\n\n"
      "Returns when DIR can be used; waits for an absent metaserver (timeout). Unmount with 'shoal umount DIR' or\n"
      "'umount DIR'. In /etc/fstab: HOST:/ /mnt/shoal fuse.shoal defaults,_netdev 0 0");
}

// -o WORDS and -oWORDS become --options=WORDS.
Arguments WithLongO(const Arguments& arguments) {
  Arguments changed;
  for (size_t i = 0; i < arguments.size(); ++i) {
    if (arguments[i] == "-o" && i + 1 < arguments.size()) {
      changed.push_back("--options=" + arguments[++i]);
    } else if (arguments[i].starts_with("-o") && arguments[i].size() > 2) {
      changed.push_back("--options=" + arguments[i].substr(2));
    } else {
      changed.push_back(arguments[i]);
    }
  }
  return changed;
}

// config=FILE among the -o options counts as --config, unless that is there too.
Arguments WithConfig(Arguments arguments) {
  std::string config;
  for (const std::string& a : arguments) {
    if (a == "--config" || a.starts_with("--config=")) return arguments;
    if (!a.starts_with("--options=")) continue;
    size_t at = a.find("config=");
    if (at != a.npos && (a[at - 1] == ',' || a[at - 1] == '=')) config = a.substr(at + 7, a.find(',', at) - at - 7);
  }
  if (!config.empty()) arguments.push_back("--config=" + config);
  return arguments;
}

Status CheckSupervision(const fuse::MountOptions& options) {
  const auto wrong = [](std::string_view message) { return Fail(ErrorCode::kInvalidArgument, message); };
  if (options.socket.empty()) return options.inherit == 0 ? Status() : wrong("--inherit needs --socket");
  if (!options.foreground || !options.pid_file.empty()) return wrong("--socket needs -f, and no pid file");
  if (options.socket.size() >= sizeof(sockaddr_un::sun_path))
    return wrong(fmt::format("--socket {}: a socket's path has at most 107 bytes", options.socket));
  return {};
}

Result<fuse::MountOptions> Combine(const Options& options, const ClientSettings& settings,
                                   const MountArguments& mount) {
  fuse::MountOptions result;
  result.foreground = mount.foreground;
  result.pid_file = AbsolutePath(mount.pid_file);
  result.log_file = AbsolutePath(mount.log_file);
  result.log_level = mount.log_level;
  result.timeout = mount.timeout;
  result.key_file = settings.key;
  result.config = AbsolutePath(options.config_path());
  if (mount.places.size() > 2) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("unexpected argument '{}': give [SOURCE] DIR", mount.places[2]));
  }
  std::string words = fmt::format("{}", fmt::join(mount.words, ","));
  if (!words.empty()) {
    TRY(fuse::ParseMountOptions(words, result));
  }
  result.socket = AbsolutePath(mount.socket);
  result.inherit = mount.inherit;
  TRY(CheckSupervision(result));
  std::string named = mount.places.size() == 2 ? mount.places[0] : "";
  if (struct stat st; !named.empty() && named.find_first_of(":/") == named.npos && named != "none" &&
                      stat(named.c_str(), &st) == 0 && S_ISDIR(st.st_mode)) {
    return Fail(ErrorCode::kInvalidArgument,
                fmt::format("'{}' is a directory of this machine, and the first of two places is the metaserver: write "
                            "HOST[:PORT][:/subdir] DIR, or only DIR",
                            named));
  }
  TRY_ASSIGN(auto source, fuse::ParseMountSource(named));
  result.meta = source.meta;
  result.subdir = source.subdir;
  // As fstab has it, too: `mount -a` compares that with the table of mounts.
  if (result.fsname.empty() && !source.meta.empty()) result.fsname = named;
  if (result.meta.empty()) {
    ClientSettings with_key = settings;  // which -o key= may have named
    with_key.key = result.key_file;
    TRY_ASSIGN(result.meta, with_key.Addresses());
  }
  result.key_file = AbsolutePath(result.key_file);
  result.mountpoint = AbsolutePath(mount.places.back());
  return result;
}

Status CheckMountpoint(const std::string& path) {
  struct stat st;
  if (stat(path.c_str(), &st) == 0) {
    if (S_ISDIR(st.st_mode)) return {};
    return Fail(ErrorCode::kNotDirectory, path + " is not a directory: name an empty directory");
  }
  if (errno == ENOTCONN) return {};  // a dead mount stands there; the mount removes it
  if (errno == ENOENT)
    return Fail(ErrorCode::kNotFound, fmt::format("{} does not exist: create it with mkdir -p {}", path, Quoted(path)));
  return Fail(ErrnoError(errno, path));
}

// Whether the only place is one that nobody gives a directory: an address, or a path in the file system.
bool IsSource(const std::string& place) {
  if (place.starts_with("shoal:")) return true;
  const auto source = fuse::ParseMountSource(place);
  in_addr ignored;
  return source && !source->meta.empty() &&
         (place.find(':') != place.npos || inet_pton(AF_INET, place.c_str(), &ignored) == 1);
}

// Of a mount that failed; empty: the message says it.
std::string NextAfterMount(const Error& error) {
  const bool closed = access("/dev/fuse", F_OK) == 0 && access("/dev/fuse", R_OK | W_OK) != 0;
  return error.code == ErrorCode::kNotPermitted && closed ? "as root: chmod 666 /dev/fuse" : "";
}

// Whether an error says that the cluster can't be reached, or refuses this machine.
bool IsOfContact(ErrorCode code) {
  return code == ErrorCode::kUnavailable || code == ErrorCode::kTimeout || code == ErrorCode::kAuthFailed ||
         code == ErrorCode::kWrongCluster || code == ErrorCode::kBadMessage || code == ErrorCode::kAccessDenied;
}

int UpgradeMounts(Command& command, const Arguments& arguments, const MountArguments& given) {
  const auto is_setting = [](const std::string& word) {
    return word.starts_with('-') && word != "--upgrade" && word != "--json" && word != "--" &&
           !word.starts_with("--config");
  };
  if (given.places.size() > 1 || std::ranges::any_of(arguments, is_setting))
    return command.Fail(Failure::Usage("an upgrade keeps a mount's source and options", "shoal mount --upgrade [DIR]"));
  std::vector<MountEntry> mounts = fuse::UpgradableMounts();
  if (!given.places.empty()) {
    Result<MountEntry> one = fuse::FindShoalMount(given.places[0]);
    if (!one) return command.Fail(one.error(), "to list the mounts, run: findmnt -t fuse.shoal,fuseblk.shoal");
    mounts = {std::move(*one)};
  }
  auto rows = nlohmann::ordered_json::array();
  std::string text = mounts.empty() ? "There is no mount to upgrade.\n" : "";
  int exit = kExitDone;
  for (const MountEntry& mount : mounts) {
    const Status upgraded = fuse::UpgradeMount(mount);
    const std::string why = upgraded ? "" : upgraded.error().message;
    if (!upgraded) exit = kExitNo;
    for (const MountEntry& place : MountsOf(mount.device)) {
      rows.push_back({{"mountpoint", place.mountpoint}, {"upgraded", upgraded.has_value()}, {"reason", why}});
      text += upgraded ? fmt::format("{} now runs version {}\n", Printable(place.mountpoint), Version())
                       : fmt::format("{} was not upgraded: {}\n", Printable(place.mountpoint), Printable(why));
    }
  }
  return command.Answer({{"version", Version()}, {"mounts", std::move(rows)}}, text, exit);
}

}  // namespace

int RunMount(const Arguments& arguments) {
  Command command("mount", "Mounts the file system of a cluster.");
  ClientSettings settings;
  MountArguments mount;
  mount.upgrade = std::ranges::find(arguments, "--upgrade") != arguments.end();  // then DIR is optional
  Declare(command.options(), settings, mount);
  if (auto exit = command.Parse(WithConfig(WithLongO(arguments)))) return *exit;
  if (mount.upgrade) return UpgradeMounts(command, arguments, mount);
  if (mount.places.empty()) return command.Fail(Failure::Usage("DIR is missing", "shoal mount --help"));
  if (const std::string words = fmt::format("{}", fmt::join(mount.words, ",")); fuse::AsksForRemount(words)) {
    const std::string dir = AbsolutePath(mount.places.back());
    if (Status status = fuse::Remount(dir, words); !status) return command.Fail(status.error());
    return command.Answer({{"mountpoint", dir}}, "");
  }
  auto options = Combine(command.options(), settings, mount);
  if (!options) return command.Fail(Failure::Usage(options.error().message, "shoal mount --help"));
  // A supervised mount may stand there and wait for this very process.
  if (Status status = options->socket.empty() ? CheckMountpoint(options->mountpoint) : Status(); !status) {
    const std::string& place = mount.places.front();
    if (status.error().code != ErrorCode::kNotFound || mount.places.size() > 1 || !IsSource(place))
      return command.Fail(status.error());
    return command.Fail(Error{ErrorCode::kNotFound, fmt::format("DIR is missing: '{}' says only what to mount", place)},
                        fmt::format("shoal mount {} DIR", Quoted(place)));
  }
  if (auto key = LoadKey(options->key_file); !key) {
    const bool denied = key.error().code == ErrorCode::kAccessDenied && geteuid() != 0;
    return command.Fail(key.error(), denied ? "run it as root, or install a client key: shoal key install < FILE"
                                            : "name the cluster's key file: --key FILE or -o key=FILE");
  }
  signal(SIGPIPE, SIG_IGN);
  if (Status status = fuse::RunMount(*options); !status) {
    if (status.error().code == ErrorCode::kInvalidArgument)
      return command.Fail(Failure::Usage(status.error().message, "shoal mount --help"));
    settings.key = options->key_file;
    settings.meta.clear();
    for (const Address& address : options->meta) settings.meta.push_back(address.ToString());
    return command.Fail(IsOfContact(status.error().code) ? NoContact(status.error(), settings)
                                                         : Failure::Of(status.error(), NextAfterMount(status.error())));
  }
  return command.Answer({{"mountpoint", options->mountpoint}}, "");
}

}  // namespace shoal::cli
