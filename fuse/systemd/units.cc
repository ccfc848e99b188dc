#include "fuse/systemd/units.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <thread>

#include "common/base/printable.h"
#include "fuse/proc/files.h"
#include "fuse/systemd/bus.h"

namespace shoal::fuse {
namespace {

constexpr char kRuntimeUnits[] = "/run/systemd/system", kMountsTarget[] = "shoal-mounts.target",
               kScopePrefix[] = "shoal-mount-";
// The systemd job mode for starting our units. Their dependencies only order the shutdown, so a start must not wait for
// them.
constexpr char kAtOnce[] = "ignore-dependencies";
constexpr Duration kMoveTime = 10s;

constexpr char kTargetText[] = R"([Unit]
Description=Shoal mounts
Documentation=man:mount.fuse.shoal(8)
)";

// The drop-in that orders a mount like a network file system. systemd treats a mount without _netdev as local, and
// would stop it after the network.
constexpr char kDropInText[] = R"(# Made by shoal mount: unmount while the cluster can be reached.
[Unit]
DefaultDependencies=no
Wants=shoal-mounts.target network-online.target
After=shoal-mounts.target network.target network-online.target
Before=remote-fs.target umount.target
Conflicts=umount.target
)";

void WarnOfOrder(const std::string& mountpoint, const std::string& why) {
  std::fprintf(stderr, "Unmount %s before you shut down, or its latest writes may be lost: %s\n",
               Printable(mountpoint).c_str(), why.c_str());
}

// Returns the paths of two systemd drop-ins: for the mount's unit, and for the units of mounts below it. Those need one
// too: if systemd treated them as local disks, the shutdown order would have a cycle.
std::array<std::filesystem::path, 2> DropInsOf(const std::string& mountpoint) {
  const std::string unit = MountUnitOf(mountpoint);
  const std::filesystem::path units = kRuntimeUnits;
  return {units / (unit + ".d/shoal.conf"), units / (unit.substr(0, unit.rfind('.')) + "-.mount.d/shoal.conf")};
}

// Creates a unit file by renaming, as others may read or write it at the same moment. An existing file is left alone,
// or systemd would ask for a reload.
void WriteUnitFile(const std::filesystem::path& path, const char* text) {
  std::error_code ignore;
  if (std::filesystem::exists(path, ignore)) return;
  std::filesystem::create_directory(path.parent_path(), ignore);
  const std::string part = fmt::format("{}.{}~", path.string(), getpid());
  std::ofstream(part) << text;
  std::filesystem::rename(part, path, ignore);
}

void WriteTarget() { WriteUnitFile(std::filesystem::path(kRuntimeUnits) / kMountsTarget, kTargetText); }

void RemoveDropIn(const std::string& mountpoint) {
  for (const std::filesystem::path& path : DropInsOf(mountpoint)) {
    if (unlink(path.c_str()) == 0) rmdir(path.parent_path().c_str());
  }
}

SystemdBus::Words NeededByMounts() {
  SystemdBus::Words units = {"basic.target",      "network.target",           "network-online.target",
                             "nss-lookup.target", "shoal-metaserver.service", "shoal-chunkserver.service"};
  constexpr std::string_view kInstance = "chunkserver-";
  std::error_code ignore;
  for (const auto& entry : std::filesystem::directory_iterator("/etc/shoal", ignore)) {
    const std::string name = entry.path().stem();
    const auto fits = [](unsigned char c) { return std::isalnum(c) || std::string_view(":-_.").contains(c); };
    if (name.starts_with(kInstance) && name != kInstance && entry.path().extension() == ".conf" &&
        std::ranges::all_of(name, fits))
      units.push_back(fmt::format("shoal-chunkserver@{}.service", name.substr(kInstance.size())));
  }
  return units;
}

std::vector<uint32_t> WithChildren(pid_t parent) {
  std::vector<uint32_t> pids = {static_cast<uint32_t>(parent)};
  if (parent == getpid()) return pids;
  for (const std::string& process : Processes()) {
    const auto pid = static_cast<uint32_t>(std::stoul(std::filesystem::path(process).filename()));
    if (ReadProcStatus(pid).contains(fmt::format("\nPPid:\t{}\n", parent))) pids.push_back(pid);
  }
  return pids;
}

// Returns whether `unit` is a system service. user@UID.service does not count, as a desktop's terminals run in it.
bool IsSystemService(const std::string& unit) { return unit.ends_with(".service") && !unit.starts_with("user@"); }

// Returns whether `unit` is a Type=forking service that is still starting, so that systemd would stop it if the mount's
// process left it. False for a service with RemainAfterExit, such as rc.local's, or whose daemon already runs.
bool AwaitsDaemon(SystemdBus& bus, const std::string& unit) {
  return bus.Text(unit, "Service", "Type") == "forking" && bus.Text(unit, "Unit", "SubState") == "start" &&
         !bus.Flag(unit, "Service", "RemainAfterExit");
}

}  // namespace

MountCaller FindCaller(const MountOptions& options) {
  const auto bus = SystemdBus::Connect();
  if (!bus) return MountCaller::kUnmanaged;
  const std::string unit = bus->UnitOf(getpid());
  if (unit == MountUnitOf(options.mountpoint)) return MountCaller::kMountUnit;
  if (!IsSystemService(unit)) return MountCaller::kOther;
  const bool watched = options.foreground || !options.pid_file.empty() || AwaitsDaemon(*bus, unit);
  return watched ? MountCaller::kSupervisor : MountCaller::kOther;
}

std::string MountUnitOf(const std::string& mountpoint) {
  std::string name;
  for (const unsigned char c : std::string_view(mountpoint).substr(1)) {
    if (c == '/') name += '-';
    else if ((c < 128 && std::isalnum(c)) || c == ':' || c == '_' || (c == '.' && !name.empty()))
      name.push_back(static_cast<char>(c));
    else name += fmt::format("\\x{:02x}", c);
  }
  return (name.empty() ? "-" : name) + ".mount";
}

void MoveToScope(pid_t keeper, const std::string& mountpoint) {
  const auto bus = SystemdBus::Connect();
  if (!bus) return;
  WriteTarget();
  const std::string scope = fmt::format("{}{}.scope", kScopePrefix, keeper);
  std::vector<SystemdBus::Property> properties = {
      {"Description", std::string("Process of Shoal mounts")},
      {"PIDs", WithChildren(keeper)},
      {"After", NeededByMounts()},
      {"Before", SystemdBus::Words{kMountsTarget}},
      {"TimeoutStopUSec", UINT64_MAX},  // no timeout: the mount gives up by itself when the servers accept no writes
      {"CollectMode", std::string("inactive-or-failed")},
      // Keep the systemd scope after an OOM kill, since the mount's supervisor process replaces a killed worker.
      {"OOMPolicy", std::string("continue")}};
  Status started = bus->StartTransient(scope, kAtOnce, properties);
  properties.pop_back();  // retry without OOMPolicy, which scopes lack before systemd 253
  if (!started) started = bus->StartTransient(scope, kAtOnce, properties);
  if (!started) return WarnOfOrder(mountpoint, started.error().message);
  for (Duration waited = 0s; bus->UnitOf(keeper) != scope; waited += 2ms) {
    if (waited >= kMoveTime) return WarnOfOrder(mountpoint, "systemd has not started " + scope);
    std::this_thread::sleep_for(2ms);
  }
}

void PrepareOrder(const std::string& mountpoint) {
  WriteTarget();
  for (const std::filesystem::path& path : DropInsOf(mountpoint)) WriteUnitFile(path, kDropInText);
}

void ApplyOrder(const std::string& mountpoint) {
  const auto bus = SystemdBus::Connect();
  if (!bus) return;
  PrepareOrder(mountpoint);
  const std::string unit = MountUnitOf(mountpoint);
  const SystemdBus::Words after = bus->List(unit, "After");
  Status applied;
  if (!after.empty() && std::ranges::count(after, kMountsTarget) == 0) applied = bus->Reload();
  if (applied) applied = bus->Start(kMountsTarget, kAtOnce);
  if (applied && std::ranges::count(bus->List(unit, "Before"), "local-fs.target") > 0) {
    RemoveDropIn(mountpoint);  // the drop-in would make an ordering cycle with local-fs.target
    static_cast<void>(bus->Reload());
    applied =
        Fail(ErrorCode::kInvalidArgument, "systemd takes it for a local disk; add _netdev to its line in /etc/fstab");
  }
  if (!applied) WarnOfOrder(mountpoint, applied.error().message);
}

void ForgetOrder(const std::string& mountpoint) {
  if (access(DropInsOf(mountpoint).front().c_str(), F_OK) != 0) return;
  const auto bus = SystemdBus::Connect();
  if (bus && bus->Text(MountUnitOf(mountpoint), "Unit", "FragmentPath").empty()) RemoveDropIn(mountpoint);
}

void RetryMountUnit(const std::string& mountpoint) {
  const auto bus = SystemdBus::Connect();
  if (!bus) return;
  const std::string unit = MountUnitOf(mountpoint);
  // Ignore the result: this fails if an earlier retry is already waiting.
  static_cast<void>(
      bus->StartTransient(fmt::format("shoal-retry-{}.service", unit), "fail",
                          {{"Description", std::string("Next attempt to mount Shoal")},
                           {"After", SystemdBus::Words{unit}},
                           {"PartOf", SystemdBus::Words{unit}},
                           {"CollectMode", std::string("inactive-or-failed")},
                           {"ExecStart", SystemdBus::Command{{"/bin/systemctl", "start", "--no-block", "--", unit}}}}));
}

bool IsSystemStopping() {
  const auto bus = SystemdBus::Connect();
  return bus && bus->SystemState() == "stopping";
}

}  // namespace shoal::fuse
