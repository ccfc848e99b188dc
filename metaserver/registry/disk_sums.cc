#include "metaserver/registry/disk_sums.h"

#include <algorithm>

namespace shoal {
namespace {

constexpr uint64_t kSmallestOwnFile = 64 << 10;  // replicas below this size share a file, and need no inode each

std::vector<FileSystemSum> ByFileSystem(const std::vector<DiskState>& disks, const std::set<std::string>& left_out) {
  std::vector<FileSystemSum> sums;
  sums.reserve(disks.size());
  for (const DiskState& disk : disks) {
    if (disk.failed || left_out.contains(disk.path)) continue;
    const auto found = std::ranges::find(sums, disk.file_system, &FileSystemSum::file_system);
    (found == sums.end() ? sums.emplace_back() : *found).Add(disk);
  }
  return sums;
}

void AddOwn(const FileSystemSum& sum, const SpaceSum& space, OwnSpace* own) {
  auto within = [](uint64_t amount, uint64_t limit) { return limit ? std::min(amount, limit) : amount; };
  own->any = true;
  own->space += space;
  own->stored += sum.directories.used;
  own->room += within(sum.room, sum.room_limit);
  own->files += within(sum.files, sum.file_limit);
  own->sure_room += std::min(sum.sure_room, sum.sure_limit);
}

}  // namespace

SpaceSum& SpaceSum::operator+=(const SpaceSum& other) {
  capacity += other.capacity;
  used += other.used;
  free += other.free;
  filled += other.filled;
  this->other += other.other;
  return *this;
}

void FileSystemSum::Add(const DiskState& disk) {
  file_system = disk.file_system;
  directories += {disk.capacity, disk.used, disk.free};
  room += RoomForNew(disk);
  if (disk.fs_capacity != 0) {
    usage = disk.usage();
    if (disk.dataset) datasets[disk.dataset] = usage.fs_used();
    room_limit = std::max(room_limit, disk.fs_free);
  }
  files += std::min(RoomForNew(disk) / kSmallestFile, disk.free_inodes.value_or(UINT64_MAX));
  file_limit = std::max(file_limit, disk.free_inodes.value_or(0));
  if (disk.hidden_limit) return;
  sure_room += RoomForNew(disk);
  if (disk.fs_capacity != 0) sure_limit = std::min(sure_limit, disk.fs_free);
  if (disk.free_inodes && *disk.free_inodes < sure_limit / kSmallestOwnFile)
    sure_limit = *disk.free_inodes * kSmallestOwnFile;
}

void FileSystemSum::Add(const FileSystemSum& other) {
  directories += other.directories;
  if (other.usage.fs_capacity != 0) usage = other.usage;
  room_limit = std::max(room_limit, other.room_limit);
  datasets.insert(other.datasets.begin(), other.datasets.end());
}

SpaceSum FileSystemSum::Space() const {
  const bool told = usage.fs_capacity != 0;
  DiskUsage all = usage;
  if (datasets.size() > 1) {  // each ZFS dataset reports the whole pool's free space, or less under a quota
    all.fs_capacity = all.fs_free = room_limit;
    all.fs_reserved = 0;
    for (const auto& [dataset, held] : datasets) all.fs_capacity += held;
  }
  all.capacity = told ? std::min(directories.capacity, all.fs_capacity) : directories.capacity;
  all.stored = directories.used;
  return {all.capacity, all.used(), told ? std::min(directories.free, all.fs_free) : directories.free, all.filled(),
          all.other()};
}

DiskSums SumDisks(const std::vector<DiskState>& disks, const std::set<std::string>& emptied,
                  const std::set<uint64_t>& shared) {
  DiskSums sums;
  for (const DiskState& disk : disks) {
    sums.all_well &= !disk.failed && !disk.hung;
    sums.hangs |= disk.hung;
    sums.starved |= disk.out_of_descriptors;
    sums.strands |= disk.failed && disk.replicas > 0;
    if (disk.failed) continue;
    sums.works = true;
    sums.replicas += disk.replicas;
    sums.suspects += disk.suspects;
    sums.most_room = std::max(sums.most_room, RoomForNew(disk));
    sums.worst_disk = std::min(sums.worst_disk, disk.free);
    if (emptied.contains(disk.path)) continue;
    sums.keeps = true;
    sums.best_disk = std::max(sums.best_disk, disk.free);
  }
  for (const FileSystemSum& sum : ByFileSystem(disks, {})) {
    const SpaceSum space = sum.Space();
    sums.space += space;
    if (shared.contains(sum.file_system)) {
      sums.shared.push_back(sum);
    } else {
      AddOwn(sum, space, &sums.own);
    }
  }
  if (emptied.empty()) {
    sums.kept_space = sums.space;
  } else {
    for (const FileSystemSum& sum : ByFileSystem(disks, emptied)) sums.kept_space += sum.Space();
  }
  return sums;
}

}  // namespace shoal
