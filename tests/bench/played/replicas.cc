#include "tests/bench/played/replicas.h"

#include <algorithm>

#include "common/base/result.h"

namespace shoal::played {

PlayedReplicas::PlayedReplicas(const MadeUpLayout& layout, uint32_t server, uint32_t disks)
    : layout_(layout), server_(server), made_up_(layout.stripes() * MadeUpLayout::kCopies, 1), counts_(disks) {
  for (uint32_t disk = 0; disk < disks; ++disk) counts_[disk] = (made_up_.size() + disks - 1 - disk) / disks;
}

std::optional<size_t> PlayedReplicas::IndexOf(ChunkId chunk, InstanceId instance) const {
  const uint64_t number = instance.value - MadeUpLayout::InstanceOf(0, 0).value;
  const uint64_t file = number / MadeUpLayout::kCopies;
  const uint32_t copy = number % MadeUpLayout::kCopies;
  if (file >= layout_.files || chunk != MadeUpLayout::ChunkOf(file) || layout_.ServerOf(file, copy) != server_)
    return std::nullopt;
  return file / layout_.servers * MadeUpLayout::kCopies + copy;
}

uint32_t PlayedReplicas::VersionOf(ChunkId chunk, InstanceId instance) const {
  if (const auto index = IndexOf(chunk, instance)) return made_up_[*index];
  const auto found = later_.find({chunk, instance});
  return found == later_.end() ? 0 : found->second.version;
}

bool PlayedReplicas::IsOnFailedDisk(ChunkId chunk, InstanceId instance) const {
  if (!failed_disk_ || VersionOf(chunk, instance) == 0) return false;
  const auto index = IndexOf(chunk, instance);
  return IsFailed(index ? *index % counts_.size() : later_.at({chunk, instance}).disk);
}

uint32_t PlayedReplicas::NextDisk() {
  do {
    last_disk_ = (last_disk_ + 1) % counts_.size();
  } while (IsFailed(last_disk_));
  return last_disk_;
}

void PlayedReplicas::SetVersion(ChunkId chunk, InstanceId instance, uint32_t version) {
  if (const auto index = IndexOf(chunk, instance)) {
    CHECK(version <= UINT8_MAX);
    counts_[*index % counts_.size()] += (version != 0) - (made_up_[*index] != 0);
    made_up_[*index] = static_cast<uint8_t>(version);
    return;
  }
  const auto [entry, is_new] = later_.try_emplace({chunk, instance});
  if (is_new) ++counts_[entry->second.disk = NextDisk()];
  entry->second.version = version;
  if (version != 0) return;
  --counts_[entry->second.disk];
  later_.erase(entry);
}

uint64_t PlayedReplicas::CountGood() const {
  uint64_t count = 0;
  for (uint32_t disk = 0; disk < counts_.size(); ++disk) count += IsFailed(disk) ? 0 : counts_[disk];
  return count;
}

pb::ReplicaReport PlayedReplicas::Report(Name name, uint32_t version, uint32_t disk) const {
  pb::ReplicaReport report;
  report.set_chunk(name.first.value);
  report.set_instance(name.second.value);
  report.set_version(version);
  report.set_bad(IsFailed(disk));
  return report;
}

std::vector<pb::ReplicaReport> PlayedReplicas::ListFrom(ChunkId from, size_t max) const {
  std::vector<pb::ReplicaReport> reports;
  auto later = later_.lower_bound({from, InstanceId()});
  auto add_later_before = [&](Name end) {
    for (; later != later_.end() && later->first < end; ++later) {
      if (reports.size() >= max && later->first.first.value != reports.back().chunk()) return false;
      reports.push_back(Report(later->first, later->second.version, later->second.disk));
    }
    return reports.size() < max || end.first.value == reports.back().chunk();
  };
  const uint64_t first_file = std::max(from, MadeUpLayout::ChunkOf(0)).value - MadeUpLayout::ChunkOf(0).value;
  for (uint64_t stripe = first_file / layout_.servers; stripe < layout_.stripes(); ++stripe) {
    std::array<std::pair<uint64_t, uint32_t>, MadeUpLayout::kCopies> copies;
    for (uint32_t copy = 0; copy < copies.size(); ++copy) copies[copy] = {layout_.FileOf(server_, stripe, copy), copy};
    std::ranges::sort(copies);
    for (const auto& [file, copy] : copies) {
      const size_t index = stripe * MadeUpLayout::kCopies + copy;
      if (file < first_file || made_up_[index] == 0) continue;
      const Name name{MadeUpLayout::ChunkOf(file), MadeUpLayout::InstanceOf(file, copy)};
      if (!add_later_before(name)) return reports;
      reports.push_back(Report(name, made_up_[index], index % counts_.size()));
    }
  }
  add_later_before({ChunkId(UINT64_MAX), InstanceId()});
  return reports;
}

}  // namespace shoal::played
