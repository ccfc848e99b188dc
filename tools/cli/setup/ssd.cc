// The SSD tier of `shoal setup --ssd`.
#include <fmt/format.h>

#include <filesystem>

#include "common/base/limits.h"
#include "common/daemon/capacity.h"
#include "common/os/device.h"
#include "common/os/files.h"
#include "common/os/mount_info.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

constexpr uint16_t kSsdPort = kChunkPort + 2;  // kChunkPort + 1 is the first chunkserver's HTTP port
// If an SSD also holds the metaserver's data, its chunkserver leaves 1/kMetadataShare of the SSD's size for that data.
constexpr uint64_t kMetadataShare = 5;

// Returns the size and device of the file system that holds `path`, or that will hold it once it is created.
FileSystemSpace SpaceAt(std::filesystem::path path) {
  for (std::error_code ignored; !std::filesystem::exists(path, ignored) && path.has_relative_path();)
    path = path.parent_path();
  return RealFiles().Space(path).value_or(FileSystemSpace());
}

// Return whether the directory is on a spinning disk, and whether it is on an SSD. The I/O queue depth that Shoal would
// choose for the device tells which. An array of several spinning disks normally counts as neither, as does a file
// system that names no device (btrfs, ZFS).
bool IsSpinning(const std::string& directory) { return DepthOfDevice(SpaceAt(directory).id) == kSpinningDepth; }
bool IsSolid(const std::string& directory) { return DepthOfDevice(SpaceAt(directory).id) == kSolidDepth; }

void AddUnlessSet(SettingsFile* file, const std::string& key, const std::string& value) {
  if (file->Value(key).empty() && !value.empty()) file->Add(key, value);
}

// Returns `address` with its port replaced by that of the SSD chunkserver.
std::string WithSsdPort(const std::string& address) {
  return Address{Address::Parse(address, kChunkPort).value_or(Address()).host, kSsdPort}.ToString();
}

Outcome CheckApart(const SettingsFile& first, const SettingsFile& ssd) {
  for (const std::string& solid : DirectoriesIn(ssd)) {
    for (const std::string& other : DirectoriesIn(first)) {
      const std::string a = BehindLinks(solid) + "/", b = BehindLinks(other) + "/";
      if (!a.starts_with(b) && !b.starts_with(a)) continue;
      std::string next = "name each disk once: an SSD after --ssd, and the others without";
      if (!IdentityIn(other).server_uuid.empty())
        next = fmt::format(
            "to move that disk to the SSD tier, empty it with 'shoal drain', delete its line in {}, restart the chunkserver, and name a new directory on it",
            first.path());
      return Refusal(fmt::format("the two chunkservers can't both use {}", other), next);
    }
    for (const std::string& other : DirectoriesIn(first)) {
      // Refuse directories that carry the same server identity: the two chunkservers would keep displacing each other
      // in the cluster.
      if (!IdentityIn(solid).server_uuid.empty() && IdentityIn(solid).server_uuid == IdentityIn(other).server_uuid)
        return Refusal(fmt::format("{} and {} have the data of one chunkserver, which can't be split", solid, other),
                       "name a new directory on that disk");
    }
  }
  return {};
}

// Returns the `data` setting for a new SSD directory. If it shares its device with the metadata, appends a ":capacity="
// limit that leaves room for the metadata. The separate `capacity` setting is not used, because it would limit the
// other SSDs too.
std::string LeavingRoomFor(const std::string& metadata, const std::string& directory) {
  if (metadata.empty() || MountUnder(BehindLinks(directory)).device != MountUnder(BehindLinks(metadata)).device)
    return directory;
  const uint64_t size = SpaceAt(directory).capacity_bytes;
  return fmt::format("{}:capacity={}MiB", directory, std::max(size - size / kMetadataShare, kMinCapacity) >> 20);
}

Outcome PlanSsdDirectories(Plan& plan, const std::vector<std::string>& wanted, const std::string& metadata,
                           SettingsFile* ssd) {
  SettingsFile planned = *ssd;
  TRY(PlanDirectories(plan, "chunkserver", wanted, &planned));
  const std::vector<std::string> known = DirectoriesIn(*ssd);
  for (const std::string& directory : DirectoriesIn(planned)) {
    if (std::ranges::count(known, directory) > 0) continue;
    ssd->Add("data", ssd->Value("capacity").empty() ? LeavingRoomFor(metadata, directory) : directory);
  }
  return {};
}

}  // namespace

Outcome PlanSsd(Plan& plan, const ServerWishes& wishes, const ServerLabels& labels, const std::string& metadata,
                SettingsFile* first, SettingsFile* ssd) {
  TRY(PlanSsdDirectories(plan, wishes.ssd, metadata, ssd));
  TRY(CheckApart(*first, *ssd));
  if (wishes.ssd.empty()) return {};
  if (DirectoriesIn(*first) == std::vector<std::string>{"/var/lib/shoal/chunkserver"} && wishes.data.empty() &&
      !RealFiles().Exists("/var/lib/shoal/chunkserver/identity").value_or(false))
    return Refusal("--ssd is for an SSD beside spinning disks, and none of those is named",
                   "name them too: shoal setup --ssd DIR DIR...; on a machine with only SSDs: shoal setup DIR...");
  for (const std::string& directory : wishes.ssd) {
    if (IsSpinning(directory))
      plan.command.Warn(fmt::format("warning: {} is on a disk that says that it spins", directory));
  }
  const std::string cold = labels.storage_class.empty() ? "hdd" : labels.storage_class;
  AddUnlessSet(first, "class", cold);
  AddUnlessSet(ssd, "class", "ssd");
  if (cold == ssd->Value("class"))
    return Refusal(fmt::format("the chunkserver {} is in the class {} already", labels.name, cold),
                   "give it another class, or add the directory to it: shoal setup DIR");
  AddUnlessSet(ssd, "name", labels.name + "-ssd");
  // A key file without metaserver addresses means a cluster of one machine. The SSD chunkserver then listens only on
  // loopback by default, as the main chunkserver does.
  const std::string usual = plan.key.meta.empty() ? "127.0.0.1" : "[::]";
  AddUnlessSet(ssd, "listen", WithSsdPort(first->Value("listen").empty() ? usual : first->Value("listen")));
  AddUnlessSet(ssd, "rack", labels.rack);
  // Copy the `host` and `key` settings from the main chunkserver, if it has them. If `host` is unset, the cluster still
  // sees that both servers are on one machine, because they run on the same kernel.
  for (const char* key : {"host", "key"}) AddUnlessSet(ssd, key, first->Value(key));
  for (const std::string key : {"meta", "plain", "advertise"}) {
    if (!ssd->Value(key).empty()) continue;
    for (const std::string& value : first->List(key)) ssd->Add(key, key == "advertise" ? WithSsdPort(value) : value);
  }
  plan.advice += fmt::format(
      "The SSD's chunkserver needs port {}. When three machines have one, this puts new data and small files there:\n"
      "  shoal policy set shoal:/ --hot {} --cold {} --keep-small 1MiB --recursive\n",
      Address::Parse(ssd->Value("listen"), kChunkPort).value_or(Address()).port, Quoted(ssd->Value("class")),
      Quoted(cold));
  return {};
}

void WarnOfMixedDisks(Plan& plan, const SettingsFile& file) {
  const std::vector<std::string> directories = DirectoriesIn(file);
  const auto solid = std::ranges::find_if(directories, IsSolid);
  if (solid == directories.end() || std::ranges::none_of(directories, IsSpinning)) return;
  plan.command.Warn(
      fmt::format("warning: {0} is on an SSD, and other directories of its chunkserver are on spinning disks, "
                  "which wastes its speed. To make it a tier, name it as --ssd {1} before it has data",
                  *solid, Quoted(*solid)));
}

}  // namespace shoal::cli::setup
