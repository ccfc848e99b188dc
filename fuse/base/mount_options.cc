#include "fuse/base/mount_options.h"

#include <fmt/format.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>

#include "client/base/options.h"
#include "common/daemon/config.h"

namespace shoal::fuse {
namespace {

// Options of mount(8) and fstab(5) that are accepted and ignored. They are meant for other programs, or have no effect
// here: access times follow the relatime rule regardless, and the kernel keeps no inode versions for this file system.
constexpr std::string_view kPassedOver[] = {
    "defaults", "auto",       "noauto",   "user",       "nouser", "users", "group",     "owner",        "nofail",
    "fail",     "_netdev",    "atime",    "nodiratime", "silent", "loud",  "diratime",  "norelatime",   "strictatime",
    "lazytime", "nolazytime", "iversion", "noiversion", "nomand", "quiet", "symfollow", "nostrictatime"};
constexpr std::string_view kPassedOverBegins[] = {"x-", "X-", "comment=", "context=", "subtype="};

// clang-format off
constexpr std::string_view kKnown[] = {
    "ro", "rw", "allow_other", "noallow_other", "noatime", "relatime", "suid", "nosuid", "dev", "nodev", "noexec",
    "exec", "sync", "async", "dirsync", "remount", "nosymfollow", "allow_suid", "allow_dev", "flush_on_close",
    "timeout", "config", "key", "fsname", "attr_timeout", "read_ahead", "entry_timeout", "negative_timeout", "log",
    "log_level", "pid_file", "http", "nofail", "_netdev", "defaults", "noauto", "user", "nodiratime", "strictatime",
    "lazytime", "sharecache", "nosharecache", "threads", "cache_root_acl", "stable_inodes", "cache", "cache_size",
    "noflush_on_close"};
// clang-format on

// Returns the error text for the unknown option `word`, suggesting a similar known option if there is one.
std::string Unknown(std::string_view word) {
  auto near = Nearest(word, std::vector<std::string>(std::begin(kKnown), std::end(kKnown)));
  return near ? "is unknown; did you mean '" + *near + "'?" : "is unknown";
}

std::unexpected<Error> BadOption(std::string_view option, std::string_view why) {
  return Fail(ErrorCode::kInvalidArgument, "mount option '" + std::string(option) + "': " + std::string(why));
}

Result<double> ParseSeconds(std::string_view option, std::string_view value) {
  double seconds = 0;
  auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), seconds);
  if (error != std::errc() || end != value.data() + value.size() || !(seconds >= 0) || seconds > 1e9) {
    return BadOption(option, "needs a number of seconds, such as 1 or 0.5");
  }
  return seconds;
}

bool IsPassedOver(std::string_view word) {
  if (word.empty()) return true;
  if (std::ranges::any_of(kPassedOverBegins, [word](std::string_view begin) { return word.starts_with(begin); }))
    return true;
  return std::ranges::find(kPassedOver, word) != std::end(kPassedOver);
}

// Applies an option that takes no value. Returns false if `name` is not such an option.
bool ApplyFlag(std::string_view name, MountOptions& options) {
  if (name == "ro") options.read_only = true;
  else if (name == "rw") options.read_only = false;
  else if (name == "allow_other") options.allow_other = true;
  else if (name == "noallow_other") options.allow_other = false;
  else if (name == "noatime") options.noatime = true;
  else if (name == "relatime") options.noatime = false;
  else if (name == "suid" || name == "allow_suid") options.suid = true;
  else if (name == "nosuid") options.suid = false;
  else if (name == "dev" || name == "allow_dev") options.dev = true;
  else if (name == "nodev") options.dev = false;
  else if (name == "noexec") options.noexec = true;
  else if (name == "exec") options.noexec = false;
  else if (name == "nosymfollow") options.nosymfollow = true;
  else if (name == "sync") options.sync = true;
  else if (name == "dirsync") options.dirsync = true;
  else if (name == "flush_on_close") options.flush_on_close = true;
  else if (name == "noflush_on_close") options.flush_on_close = options.flush_on_close == true;
  else if (name == "cache_root_acl") options.cache_root_acl = true;
  else if (name == "stable_inodes") options.stable_inodes = true;
  else if (name == "async") options.sync = false;
  else if (name == "sharecache") options.share = true;
  else if (name == "nosharecache") options.share = false;
  else return false;
  return true;
}

Status ApplyValue(std::string_view option, std::string_view name, std::string_view value, MountOptions& options) {
  if (value.empty()) return BadOption(option, "has no value");
  if (name == "timeout") {
    auto duration = ParseDuration(value);
    if (!duration) return BadOption(option, "needs a duration, such as 30s or 5m");
    options.timeout = std::min<Duration>(*duration, std::chrono::years(100));  // deadlines must not overflow
  } else if (name == "attr_timeout") {
    TRY_ASSIGN(options.attr_timeout_seconds, ParseSeconds(option, value));
  } else if (name == "entry_timeout") {
    TRY_ASSIGN(options.entry_timeout_seconds, ParseSeconds(option, value));
  } else if (name == "negative_timeout") {
    TRY_ASSIGN(options.negative_timeout_seconds, ParseSeconds(option, value));
  } else if (name == "read_ahead") {
    uint32_t kib = 0;
    auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), kib);
    std::string_view unit(end, value.data() + value.size() - end);
    if (error != std::errc() || (unit != "" && unit != "KiB" && unit != "MiB") || kib > (1u << 20)) {
      return BadOption(option, "needs a size, such as 4096KiB or 4MiB");
    }
    // The kernel takes the size as 32 bits of bytes.
    options.read_ahead_kib = std::min(unit == "MiB" ? kib * 1024 : kib, UINT32_MAX / 1024);
  } else if (name == "threads") {
    auto [end, error] = std::from_chars(value.begin(), value.end(), options.threads);
    if (error != std::errc() || end != value.end() || options.threads > client::ClientOptions::kMaxThreads)
      return BadOption(option, "needs a number from 0 to 64");
  } else if (name == "cache") {
    options.cache = std::string(value);
  } else if (name == "cache_size") {
    const Result<uint64_t> size = ParseSize(value);
    if (!size || *size < client::ClientOptions::kMinCacheSize)
      return BadOption(option, "needs a size of at least 16M, such as 800G");
    options.cache_size = *size;
  } else if (name == "config") {
    // Nothing to do: the command has turned this into --config, since it must read that file before these options.
  } else if (name == "fsname") {
    options.fsname = std::string(value);
  } else if (name == "key") {
    options.key_file = std::string(value);
  } else if (name == "log") {
    options.log_file = std::string(value);
  } else if (name == "log_level") {
    options.log_level = std::string(value);
  } else if (name == "pid_file") {
    options.pid_file = std::string(value);
  } else if (name == "http") {
    options.http = std::string(value);
  } else {
    return BadOption(option, Unknown(name));
  }
  return {};
}

std::vector<std::string_view> Split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (size_t from = 0;;) {
    size_t to = text.find(separator, from);
    parts.push_back(text.substr(from, to == text.npos ? to : to - from));
    if (to == text.npos) return parts;
    from = to + 1;
  }
}

}  // namespace

std::vector<std::string_view> MountWords(std::string_view text) {
  std::vector<std::string_view> words = Split(text, ',');
  std::ranges::stable_partition(words, [](auto word) { return word == "allow_suid" || word == "allow_dev"; });
  return words;
}

std::string AddressList(const MountOptions& options, const char* separator) {
  std::string text;
  for (const Address& address : options.meta) text += (text.empty() ? "" : separator) + address.ToString();
  return text;
}

std::string SourceText(const MountOptions& options) {
  if (!options.fsname.empty()) return options.fsname;
  const std::string text = AddressList(options, ",");
  return options.subdir.empty() ? text : text + ":" + options.subdir;
}

Result<MountSource> ParseMountSource(std::string_view text) {
  MountSource source;
  if (text.empty() || text == "none") return source;
  // Also accept the forms that the `shoal` command takes: shoal:/a/b and shoal://HOST[:PORT]/a/b.
  const bool url = text.starts_with("shoal://");
  if (text.starts_with("shoal:")) text.remove_prefix(url ? 8 : 6);
  size_t slash = text.find('/');
  std::string_view hosts = text.substr(0, slash);
  if (slash != text.npos) {
    source.subdir = std::string(text.substr(slash));
    if (!hosts.empty() && !url) {
      if (!hosts.ends_with(':')) {
        return Fail(ErrorCode::kInvalidArgument,
                    "mount source '" + std::string(text) + "': write HOST[:PORT][,HOST...][:/subdir]");
      }
      hosts.remove_suffix(1);
    }
  }
  while (source.subdir.size() > 1 && source.subdir.ends_with('/')) source.subdir.pop_back();
  if (source.subdir == "/") source.subdir.clear();
  if (hosts.ends_with(':')) hosts.remove_suffix(1);
  if (hosts.empty()) return source;
  for (std::string_view host : Split(hosts, ',')) {
    auto address = Address::Parse(host, kMetaPort);
    if (!address || host.empty()) {
      return Fail(ErrorCode::kInvalidArgument, "mount source '" + std::string(text) + "': '" + std::string(host) +
                                                   "' is not HOST[:PORT]; write HOST[:PORT][,HOST...][:/subdir]");
    }
    source.meta.push_back(*address);
  }
  return source;
}

Status ParseMountOptions(std::string_view text, MountOptions& options) {
  for (std::string_view option : MountWords(text)) {
    size_t equals = option.find('=');
    std::string_view name = option.substr(0, equals);
    if (equals == option.npos && ApplyFlag(name, options)) continue;
    if (IsPassedOver(option)) continue;
    if (equals == option.npos) {
      for (std::string_view known :
           {"timeout", "config", "key", "attr_timeout", "entry_timeout", "negative_timeout", "read_ahead", "log",
            "log_level", "pid_file", "threads", "cache", "cache_size", "fsname", "http"}) {
        if (name == known) return BadOption(option, "needs a value: " + std::string(name) + "=...");
      }
      return BadOption(option, Unknown(name));
    }
    TRY(ApplyValue(option, name, option.substr(equals + 1), options));
  }
  return {};
}

// The encoding is a list of NUL-terminated words: those of -o, and a few more. Flags that only the kernel needs, such
// as suid and noexec, are left out.
std::string EncodeOptions(const MountOptions& options) {
  std::string text;
  const auto flag = [&text](std::string_view name, bool set) {
    if (set) text.append(name).push_back('\0');
  };
  const auto value = [&flag](std::string_view name, const auto& one) { flag(fmt::format("{}={}", name, one), true); };
  for (const Address& address : options.meta) value("meta", address.ToString());
  value("subdir", options.subdir);
  value("mountpoint", options.mountpoint);
  value("timeout_ns", options.timeout.count());
  value("key", options.key_file);
  value("config", options.config);
  value("fsname", options.fsname);
  value("attr_timeout", options.attr_timeout_seconds);
  value("entry_timeout", options.entry_timeout_seconds);
  value("negative_timeout", options.negative_timeout_seconds);
  value("threads", options.threads);
  value("read_ahead", options.read_ahead_kib);
  value("cache", options.cache);
  value("cache_size", options.cache_size);
  value("http", options.http);
  value("log", options.log_file);
  value("log_level", options.log_level);
  flag("foreground", options.foreground);
  flag("ro", options.read_only);
  flag(options.allow_other == true ? "allow_other" : "noallow_other", options.allow_other.has_value());
  flag("noatime", options.noatime);
  flag("sync", options.sync);
  flag("dirsync", options.dirsync);
  flag("flush_on_close", options.flush_on_close == true);
  flag("stable_inodes", options.stable_inodes);
  flag("nosharecache", !options.share);
  return text;
}

Result<MountOptions> DecodeOptions(std::string_view text) {
  MountOptions options;
  for (std::string_view option : Split(text, '\0')) {
    const std::string_view name = option.substr(0, option.find('='));
    const std::string value(option.substr(std::min(name.size() + 1, option.size())));
    if (name == "meta") {
      TRY_ASSIGN(options.meta.emplace_back(), Address::Parse(value, kMetaPort));
      continue;
    }
    if (name == "subdir") options.subdir = value;
    else if (name == "mountpoint") options.mountpoint = value;
    else if (name == "timeout_ns") options.timeout = Duration(std::strtoll(value.c_str(), nullptr, 10));
    else if (name == "config") options.config = value;
    else if (name == "foreground") options.foreground = true;
    else if (!ApplyFlag(name, options)) static_cast<void>(ApplyValue(option, name, value, options));
  }
  return options;
}

std::string DefaultMountLog(const std::string& mountpoint, bool root) {
  std::string name = "mount";
  for (char c : mountpoint) name += c == '/' ? '-' : c;
  while (name.ends_with('-')) name.pop_back();
  name += ".log";
  if (root) return "/var/log/shoal/" + name;
  const char* state = std::getenv("XDG_STATE_HOME");
  const char* home = std::getenv("HOME");
  if (state && *state) return std::string(state) + "/shoal/" + name;
  passwd entry{}, *user = nullptr;  // fall back on the password database: umount(8) gives its helper no HOME
  std::array<char, 4096> memory{};
  if (!home && getpwuid_r(geteuid(), &entry, memory.data(), memory.size(), &user) == 0 && user) home = user->pw_dir;
  if (home && *home) return std::string(home) + "/.local/state/shoal/" + name;
  return {};
}

}  // namespace shoal::fuse
