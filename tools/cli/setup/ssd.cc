// The SSD tier of `shoal setup --ssd`.
#include <fmt/format.h>

#include <filesystem>
#include <sstream>

#include "common/base/limits.h"
#include "common/daemon/capacity.h"
#include "common/os/device.h"
#include "common/os/files.h"
#include "common/os/mount_info.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

constexpr uint16_t kSsdPort = kChunkPort + 2;  // the port in between serves the first chunkserver's HTTP
constexpr uint64_t kMetadataShare = 5;         // one part in so many of a shared SSD is left to the metadata

// Of the file system that has the directory, or will have it.
FileSystemSpace SpaceAt(std::filesystem::path path) {
  for (std::error_code ignored; !std::filesystem::exists(path, ignored) && path.has_relative_path();)
    path = path.parent_path();
  return RealFiles().Space(path).value_or(FileSystemSpace());
}

// An array of several spinning disks is neither of these, and neither is a file system that names no device.
bool IsSpinning(const std::string& directory) { return DepthOfDevice(SpaceAt(directory).id) == kSpinningDepth; }
bool IsSolid(const std::string& directory) { return DepthOfDevice(SpaceAt(directory).id) == kSolidDepth; }

void AddUnlessSet(SettingsFile* file, const std::string& key, const std::string& value) {
  if (file->Value(key).empty() && !value.empty()) file->Add(key, value);
}

// The same host with the second chunkserver's port; the first one's port is dropped.
std::string WithSsdPort(const std::string& address) {
  return Address{Address::Parse(address, kChunkPort).value_or(Address()).host, kSsdPort}.ToString();
}

// The line of the directory's identity file that names its chunkserver; empty: none has used it.
std::string ServerOf(const std::string& directory) {
  std::istringstream identity(ReadTextFile(directory + "/identity").value_or(""));
  for (std::string line; std::getline(identity, line);) {
    if (line.starts_with("server ")) return line;
  }
  return "";
}

Outcome CheckApart(const SettingsFile& first, const SettingsFile& ssd) {
  for (const std::string& solid : DirectoriesIn(ssd)) {
    for (const std::string& other : DirectoriesIn(first)) {
      const std::string a = BehindLinks(solid) + "/", b = BehindLinks(other) + "/";
      if (!a.starts_with(b) && !b.starts_with(a)) continue;
      std::string next = "name each disk once: an SSD after --ssd, and the others without";
      if (!ServerOf(other).empty())
        next = fmt::format(
            "to move that disk to the SSD tier, empty it with 'shoal drain', delete its line in {}, restart the chunkserver, and name a new directory on it",
            first.path());
      return Refusal(fmt::format("the two chunkservers can't both use {}", other), next);
    }
    for (const std::string& other : DirectoriesIn(first)) {
      // The two would take each other's place in the cluster.
      if (!ServerOf(solid).empty() && ServerOf(solid) == ServerOf(other))
        return Refusal(fmt::format("{} and {} have the data of one chunkserver, which can't be split", solid, other),
                       "name a new directory on that disk");
    }
  }
  return {};
}

// The value of `data` for a new directory. The setting `capacity` would limit the other SSDs as well.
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
  // As the first chunkserver does, it stays on loopback while the key file names no metaserver.
  const std::string usual = plan.key.meta.empty() ? "127.0.0.1" : "[::]";
  AddUnlessSet(ssd, "listen", WithSsdPort(first->Value("listen").empty() ? usual : first->Value("listen")));
  AddUnlessSet(ssd, "rack", labels.rack);
  // Without `host`, servers on one kernel count as one machine anyway.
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
