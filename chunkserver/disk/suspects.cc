#include "chunkserver/disk/suspects.h"

#include <algorithm>
#include <cstring>

#include "common/base/checksum.h"

namespace shoal {
namespace {

constexpr size_t kLongestList = size_t{1} << 32;  // largest list file that is read, in bytes

}  // namespace

std::optional<Suspects::Sign> Suspects::Find(const Name& name) const {
  if (empty()) return std::nullopt;
  const MutexLock lock(mutex_);
  for (const std::map<Name, Sign>* names : {&waiting_, &unwanted_}) {
    if (const auto found = names->find(name); found != names->end()) return found->second;
  }
  return std::nullopt;
}

void Suspects::Add(const std::vector<Name>& names, Sign sign) {
  const MutexLock lock(mutex_);
  for (const Name& name : names) {
    const auto [entry, fresh] = (unwanted_.contains(name) ? unwanted_ : waiting_).emplace(name, sign);
    grown_ |= sign != Sign::kTorn && (fresh || entry->second < sign);
    entry->second = std::max(entry->second, sign);
  }
  size_ = waiting_.size() + unwanted_.size();
}

void Suspects::Remove(const Name& name) {
  if (empty()) return;
  const MutexLock lock(mutex_);
  waiting_.erase(name);
  unwanted_.erase(name);
  size_ = waiting_.size() + unwanted_.size();
}

size_t Suspects::waiting() const {
  const MutexLock lock(mutex_);
  return waiting_.size();
}

std::vector<Suspects::Name> Suspects::Next(size_t max) {
  const MutexLock lock(mutex_);
  std::vector<Name> names;
  for (auto next = waiting_.upper_bound(last_); names.size() < std::min(max, waiting_.size()); ++next) {
    if (next == waiting_.end()) next = waiting_.begin();
    names.push_back(last_ = next->first);
  }
  return names;
}

void Suspects::SetUnwanted(const Name& name) {
  const MutexLock lock(mutex_);
  unwanted_.insert(waiting_.extract(name));
}

void Suspects::WantAll() {
  const MutexLock lock(mutex_);
  waiting_.merge(unwanted_);
}

Status Suspects::Load(Files& files, const std::string& directory, const ReplicaIndex& present) {
  const std::string path = directory + "/" + file_name_;
  TRY_ASSIGN(const std::string bytes, ReadSmallFile(files, path, kLongestList));
  std::vector<uint64_t> numbers(bytes.size() / 8);
  if (bytes.size() % 24 != 8) return Fail(ErrorCode::kCorrupt, path + " is cut short");
  std::memcpy(numbers.data(), bytes.data(), bytes.size());
  if (numbers.back() != Checksum(numbers.data(), bytes.size() - 8))
    return Fail(ErrorCode::kCorrupt, path + " does not match its checksum");
  std::map<Name, Sign> listed;
  for (size_t i = 0; i + 1 < numbers.size(); i += 3)
    listed[{ChunkId{numbers[i]}, InstanceId{numbers[i + 1]}}] = numbers[i + 2] ? Sign::kContent : Sign::kFileTimes;
  const MutexLock lock(mutex_);
  for (const auto& [name, sign] : listed) {
    if (present.Has(name)) waiting_.emplace(name, sign);
  }
  saved_ = listed.size();
  loaded_ = true;
  size_ = waiting_.size() + unwanted_.size();
  return {};
}

Result<bool> Suspects::Save(Files& files, const std::string& directory, bool exact) {
  std::vector<uint64_t> numbers;
  {
    const MutexLock lock(mutex_);
    const bool shrunk = size_ < saved_ && (exact || size_ <= saved_ / 2);
    if (!std::exchange(grown_, false) && !shrunk) return saved_ > 0;
    for (const std::map<Name, Sign>* names : {&waiting_, &unwanted_}) {
      for (const auto& [name, sign] : *names) {
        if (sign == Sign::kTorn) continue;
        numbers.insert(numbers.end(), {name.first.value, name.second.value, static_cast<uint64_t>(sign)});
      }
    }
  }
  const size_t count = numbers.size() / 3;
  numbers.push_back(Checksum(numbers.data(), numbers.size() * 8));
  Status written =
      ReplaceFile(files, directory, file_name_, {reinterpret_cast<const char*>(numbers.data()), numbers.size() * 8});
  const MutexLock lock(mutex_);
  grown_ |= !written;
  TRY(std::move(written));
  saved_ = count;
  return count > 0;
}

}  // namespace shoal
