// What a mount may be told, and how it is written: `shoal mount SOURCE DIR -o OPTIONS`, the same in fstab.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "common/rpc/rpc.h"

namespace shoal::fuse {

// Everything that one mount needs to know. A plain value; the command line fills it, RunMount uses it.
struct MountOptions {
  std::vector<Address> meta;  // metaservers, tried in turn
  std::string subdir;         // directory of the file system that is mounted ("": its root)
  std::string mountpoint;     // an existing directory
  std::string key_file;       // of the cluster key
  std::string config;         // the client configuration that was read, for who asks the mount (may be empty)

  // -o options.
  bool read_only = false;
  std::optional<bool> allow_other;  // unset: only when root mounts
  bool noatime = false;             // no access times at all; else as the kernel's relatime
  bool suid = false;
  bool dev = false;
  bool noexec = false;
  bool nosymfollow = false;
  bool dirsync = false;              // every change of names is on the metaserver's disk when it returns
  std::string fsname;                // see SourceText
  bool sync = false;                 // every write(2) is on the disks of all replicas when it returns
  bool cache_root_acl = false;       // the file system gets a top (attach.h)
  bool stable_inodes = false;        // a mounted snapshot shows the inode numbers of the live files
  Duration timeout = kMountTimeout;  // how long an operation waits for an absent metaserver
  // close(2) waits until the servers have what was written. Unset: if the mount may die with its job, see RunMount.
  std::optional<bool> flush_on_close;
  // How long the kernel may cache attributes, names and absent names that this mount holds a lease on; at most 15 s.
  double attr_timeout_seconds = 15;
  double entry_timeout_seconds = 15;
  double negative_timeout_seconds = 15;
  uint32_t threads = 0;            // ClientOptions::threads
  uint32_t read_ahead_kib = 4096;  // of the kernel, for sequential readers (root only; else its 128 KiB)
  std::string cache;               // ClientOptions::cache
  uint64_t cache_size = 0;

  bool foreground = false;
  std::string pid_file;  // "": none
  std::string http;      // HOST:PORT of /metrics and /healthz; "": none
  std::string log_file;  // "": standard error in the foreground, else see DefaultMountLog
  std::string log_level = "info";
  // The process that serves the machine's other mounts of the cluster serves this one, too, if it can (sharing.h).
  bool share = true;
  // These three are RunMount's. Not empty: sharing was wanted, and is ruled out.
  std::string why_not_shared;
  bool attach = true;   // the command mounts what the process has made, if it can (attach.h)
  bool warned = false;  // an earlier attempt has printed the warnings
  // For supervisors (docs/internals/mount-handover.md).
  std::string socket;    // "": none
  uint32_t inherit = 0;  // so many descriptors, from 3 on
};

// All that a worker needs, also one of another version: it ignores what it doesn't know.
std::string EncodeOptions(const MountOptions& options);
Result<MountOptions> DecodeOptions(std::string_view text);

// What mount(8), findmnt(8) and df(1) show as the source: fsname, or the metaservers and the directory.
std::string SourceText(const MountOptions& options);
std::string AddressList(const MountOptions& options, const char* separator);  // of the metaservers

// SOURCE of a mount: HOST[:PORT][,HOST[:PORT]...][:/subdir], or only [:]/subdir (the hosts are configured elsewhere),
// or "" or "none"; also shoal://HOST[:PORT]/subdir. A plain value.
struct MountSource {
  std::vector<Address> meta;
  std::string subdir;
};
Result<MountSource> ParseMountSource(std::string_view text);

// The words of what stands after -o, in the order in which they count: the last one wins. mount(8) puts the words that
// it knows in front of the others, so allow_suid and allow_dev come first here: nosuid and nodev beat them.
std::vector<std::string_view> MountWords(std::string_view text);

// Applies what stands after -o ("ro,timeout=30s,..."). Words of mount(8) that mean nothing here (defaults, auto, user,
// _netdev, x-*...) are passed over; an unknown one is kInvalidArgument, naming the nearest known option.
Status ParseMountOptions(std::string_view text, MountOptions& options);

// Where a daemon logs when it was told nothing: /var/log/shoal for root, else the user's state directory; named after
// the mount point.
std::string DefaultMountLog(const std::string& mountpoint, bool root);

// A keeper runs a new program as `shoal __worker DIR`.
inline constexpr char kWorkerVerb[] = "__worker";

}  // namespace shoal::fuse
