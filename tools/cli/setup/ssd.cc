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

Outcome CheckApart(const SettingsFile& first, const SettingsFile& ssd) {
  for (const std::string& solid : DirectoriesIn(ssd)) {
    for (const std::string& other : DirectoriesIn(first)) {
      const std::string a = BehindLinks(solid) + "/", b = BehindLinks(other) + "/";
      if (!a.starts_with(b) && !b.starts_with(a)) continue;
      return Refusal(
          fmt::format("both chunkservers can't use {}", other),
          fmt::format("name another directory; to move that one to the SSD tier, empty it with 'shoal drain', "
                      "delete its line in {}, and restart the chunkserver",
                      first.path()));
    }
  }
  return {};
}

void LeaveRoomForMetadata(const std::string& metadata, SettingsFile* ssd) {
  for (const std::string& directory : DirectoriesIn(*ssd)) {
    if (MountUnder(BehindLinks(directory)).device != MountUnder(BehindLinks(metadata)).device) continue;
    const uint64_t size = SpaceAt(directory).capacity_bytes;
    AddUnlessSet(ssd, "capacity", fmt::format("{}MiB", std::max(size - size / kMetadataShare, kMinCapacity) >> 20));
  }
}

}  // namespace

Outcome PlanSsd(Plan& plan, const ServerWishes& wishes, const std::string& name, const std::string& rack,
                const std::string& metadata, SettingsFile* first, SettingsFile* ssd) {
  TRY(PlanDirectories(plan, "chunkserver", wishes.ssd, ssd));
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
  AddUnlessSet(first, "class", "hdd");
  AddUnlessSet(ssd, "class", "ssd");
  AddUnlessSet(ssd, "name", name + "-ssd");
  AddUnlessSet(ssd, "listen", WithSsdPort(first->Value("listen").empty() ? "[::]" : first->Value("listen")));
  AddUnlessSet(ssd, "rack", rack);
  // Without `host`, servers on one kernel count as one machine anyway.
  for (const char* key : {"host", "key"}) AddUnlessSet(ssd, key, first->Value(key));
  for (const std::string key : {"meta", "plain", "advertise"}) {
    if (!ssd->Value(key).empty()) continue;
    for (const std::string& value : first->List(key)) ssd->Add(key, key == "advertise" ? WithSsdPort(value) : value);
  }
  if (!metadata.empty()) LeaveRoomForMetadata(metadata, ssd);
  plan.advice += fmt::format(
      "The SSD's chunkserver needs port {}. When three machines have one, this puts new data and small files there:\n"
      "  shoal policy set shoal:/ --hot ssd --cold {} --keep-small 1MiB --recursive\n",
      Address::Parse(ssd->Value("listen"), kChunkPort).value_or(Address()).port, Quoted(first->Value("class")));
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
