#include "metaserver/standby/etcd_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "common/daemon/daemon.h"
#include "common/os/files.h"

namespace shoal::meta::standby {
namespace {

constexpr const char* kOrderName = "next.json";
constexpr const char* kNewMark = "data/new";
// etcd creates its log directory under another name and renames it when complete (wal.Create in its wal/wal.go), so its
// presence means that etcd has data.
constexpr const char* kWal = "data/member/wal";

}  // namespace

// etcd accepts only URLs with a port, so the socket's file name ends in ":0".
std::string EtcdDirectory::SocketName(Socket kind, uint32_t member) {
  return fmt::format("{}-{:08x}:0", kind == Socket::kPeer ? "peer" : "client", member);
}

Result<EtcdDirectory::SocketAddress> EtcdDirectory::AddressOf(Socket kind, uint32_t member) const {
  SocketAddress at{Descriptor(open(path_.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)), {.sun_family = AF_UNIX}};
  if (!at.directory) return Fail(ErrnoError(errno, path_));
  fmt::format("/proc/self/fd/{}/{}", at.directory.get(), SocketName(kind, member))
      .copy(at.address.sun_path, sizeof at.address.sun_path - 1);
  return at;
}

bool EtcdDirectory::IsOurs(const std::string& name) {
  return name == kDataName ||
         std::ranges::any_of(std::array{"etcd.", "next.", "shoal-etcd.", "peer-", "client-", "lost+found", "."},
                             [&name](const char* begin) { return name.starts_with(begin); });
}

bool EtcdDirectory::Has(const std::string& name) const {
  return RealFiles().Exists(path_ + "/" + name).value_or(false);
}

Status EtcdDirectory::Delete(const std::string& name) const {
  if (!Has(name)) return {};
  const std::string path = path_ + "/" + name;
  TRY(RealFiles().Unlink(path));
  return RealFiles().SyncDirectory(path.substr(0, path.rfind('/')));
}

// Derives etcd's state from the files in its directory. Checks them in the order in which shoal-etcd changes them, so
// that a concurrent change is not mistaken for lost data.
EtcdDirectory::State EtcdDirectory::Look() const {
  if (Has(kOrderName)) return State::kOrdered;
  if (!Has(kConfigName)) return State::kNone;
  const bool is_new = Has(kNewMark);
  return Has(kWal) ? State::kStarted : is_new ? State::kNew : State::kNone;
}

std::string EtcdDirectory::Config() const { return ReadSmallFile(RealFiles(), path_ + "/" + kConfigName).value_or(""); }

bool EtcdDirectory::IsSupervised() const { return PidFile::Holder(PidPath()).has_value(); }

Status EtcdDirectory::Order(const std::string& config) const {
  return ReplaceFile(RealFiles(), path_, kOrderName, config);
}

Status EtcdDirectory::Cancel() const {
  TRY(Delete(kOrderName));
  return Delete(kConfigName);
}

Status EtcdDirectory::TakeOrder() const {
  Files& files = RealFiles();
  const std::string data = path_ + "/" + kDataName;
  TRY(Delete(kConfigName));
  TRY(RemoveTree(files, data));
  if (mkdir(data.c_str(), 0700) != 0) return Fail(ErrnoError(errno, data));  // etcd warns of any other mode
  TRY(files.Open(path_ + "/" + kNewMark, Files::Mode::kCreate));
  TRY(files.SyncDirectory(data));
  TRY(files.SyncDirectory(path_));
  TRY(files.Rename(path_ + "/" + kOrderName, path_ + "/" + kConfigName));
  return files.SyncDirectory(path_);
}

Status EtcdDirectory::DeleteSockets() const {
  const std::string config = Config();
  TRY_ASSIGN(const std::vector<std::string> names, RealFiles().List(path_));
  for (const std::string& name : names) {
    // Match the whole quoted URL, so that only this etcd's own sockets are deleted, not those that lead to other
    // members.
    if (config.contains(fmt::format("\"unix://{}\"", name))) {
      TRY(RealFiles().Unlink(path_ + "/" + name));
    }
  }
  return {};
}

Status EtcdDirectory::NoteStart() const { return Has(kWal) ? Delete(kNewMark) : Status(); }

}  // namespace shoal::meta::standby
