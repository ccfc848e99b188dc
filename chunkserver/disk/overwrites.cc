#include "chunkserver/disk/overwrites.h"

#include <algorithm>
#include <utility>

namespace shoal {

pb::OverwriteTimes Overwrites::Entry::times() const {
  pb::OverwriteTimes times;
  times.set_overwritten_ns(overwritten_ns);
  times.set_cut_ns(cut_ns);
  return times;
}

Status Overwrites::Open(Files& files, const std::string& directory, bool read_only) {
  const std::string path = directory + "/" + kOverwritesName;
  auto file = files.Open(path, read_only ? Files::Mode::kRead : Files::Mode::kReadWrite);
  if (!file && file.error().code == ErrorCode::kNotFound) {
    if (read_only) return {};
    file = files.Open(path, Files::Mode::kCreate);
  }
  if (!file) return Fail(std::move(file).error());
  TRY_ASSIGN(const uint64_t size, (*file)->Size());
  std::vector<Entry> entries(size / sizeof(Entry));
  TRY((*file)->Read(0, {reinterpret_cast<uint8_t*>(entries.data()), entries.size() * sizeof(Entry)}));
  if (!read_only) file_ = std::move(*file);
  const MutexLock lock(mutex_);
  entries_ = std::move(entries);
  return {};
}

void Overwrites::KeepOnly(const ReplicaIndex& present) {
  const MutexLock lock(mutex_);
  for (size_t place = 0; place < entries_.size(); ++place) {
    const Name name(ChunkId(entries_[place].chunk), InstanceId(entries_[place].instance));
    if (!present.Has(name)) {
      free_.push_back(place);
    } else if (const auto [known, fresh] = places_.emplace(name, place); !fresh) {
      // A power cut has kept a freed entry beside its successor.
      if (entries_[known->second].overwritten_ns < entries_[place].overwritten_ns) known->second = place;
    }
  }
}

void Overwrites::Note(const Name& name, const pb::OverwriteTimes& times) {
  if (times.overwritten_ns() == 0) return;
  const MutexLock lock(mutex_);
  const auto [found, fresh] = places_.emplace(name, free_.empty() ? entries_.size() : free_.back());
  if (fresh) {
    if (free_.empty()) entries_.emplace_back();
    else free_.pop_back();
    entries_[found->second] = {name.first.value, name.second.value};
  }
  Entry& entry = entries_[found->second];
  entry.overwritten_ns = std::max(entry.overwritten_ns, times.overwritten_ns());
  entry.cut_ns = std::max(entry.cut_ns, times.cut_ns());
  changed_.insert(found->second);
}

// The entry stays in the file until another replica takes its place, or the next start finds the replica gone.
void Overwrites::Remove(const Name& name) {
  const MutexLock lock(mutex_);
  if (const auto removed = places_.extract(name)) free_.push_back(removed.mapped());
}

pb::OverwriteTimes Overwrites::Of(const Name& name) const {
  const MutexLock lock(mutex_);
  const auto found = places_.find(name);
  return found == places_.end() ? pb::OverwriteTimes() : entries_[found->second].times();
}

std::vector<std::pair<ChunkId, pb::OverwriteTimes>> Overwrites::Since(int64_t since_ns, ChunkId first,
                                                                      ChunkId last) const {
  std::vector<std::pair<ChunkId, pb::OverwriteTimes>> found;
  const MutexLock lock(mutex_);
  for (auto next = places_.lower_bound({first, InstanceId()}); next != places_.end() && next->first.first <= last;
       ++next) {
    const Entry& entry = entries_[next->second];
    if (entry.overwritten_ns > since_ns) found.emplace_back(next->first.first, entry.times());
  }
  return found;
}

Status Overwrites::Write() {
  const MutexLock writing(writing_);
  while (file_) {
    size_t place = 0;
    Entry entry;
    {
      const MutexLock lock(mutex_);
      if (changed_.empty()) break;
      place = changed_.extract(changed_.begin()).value();
      entry = entries_[place];
    }
    ++written_;
    Status written = file_->Write(place * sizeof entry, {reinterpret_cast<const uint8_t*>(&entry), sizeof entry});
    if (written) continue;
    const MutexLock lock(mutex_);
    changed_.insert(place);
    return written;
  }
  return {};
}

Status Overwrites::Sync() {
  TRY(Write());
  uint64_t written = 0;
  {
    const MutexLock writing(writing_);
    if (synced_ == written_) return {};
    written = written_;
  }
  TRY(file_->SyncData());
  const MutexLock writing(writing_);
  synced_ = std::max(synced_, written);
  return {};
}

}  // namespace shoal
