#include "chunkserver/suspects.h"

#include <algorithm>
#include <cstring>

#include "common/checksum.h"

namespace shoal {
namespace {

constexpr size_t kLongestList = size_t{1} << 32;  // bytes

}  // namespace

bool Suspects::Has(const Name& name) const {
  if (empty()) return false;
  std::lock_guard lock(mutex_);
  return waiting_.contains(name) || unwanted_.contains(name);
}

void Suspects::Add(const std::vector<Name>& names) {
  std::lock_guard lock(mutex_);
  for (const Name& name : names) {
    if (!unwanted_.contains(name)) grown_ |= waiting_.insert(name).second;
  }
  size_ = waiting_.size() + unwanted_.size();
}

void Suspects::Remove(const Name& name) {
  if (empty()) return;
  std::lock_guard lock(mutex_);
  waiting_.erase(name);
  unwanted_.erase(name);
  size_ = waiting_.size() + unwanted_.size();
}

size_t Suspects::waiting() const {
  std::lock_guard lock(mutex_);
  return waiting_.size();
}

std::vector<Suspects::Name> Suspects::Next(size_t max) {
  std::lock_guard lock(mutex_);
  std::vector<Name> names;
  for (auto next = waiting_.upper_bound(last_); names.size() < std::min(max, waiting_.size()); ++next) {
    if (next == waiting_.end()) next = waiting_.begin();
    names.push_back(last_ = *next);
  }
  return names;
}

void Suspects::SetUnwanted(const Name& name) {
  std::lock_guard lock(mutex_);
  if (waiting_.erase(name) > 0) unwanted_.insert(name);
}

void Suspects::WantAll() {
  std::lock_guard lock(mutex_);
  waiting_.merge(unwanted_);
}

Status Suspects::Load(Files& files, const std::string& directory, const std::vector<Name>& present) {
  const std::string path = directory + "/" + kSuspectsName;
  TRY_ASSIGN(const std::string bytes, ReadSmallFile(files, path, kLongestList));
  std::vector<uint64_t> numbers(bytes.size() / 8);
  if (bytes.size() % 16 != 8) return Fail(ErrorCode::kCorrupt, path + " is cut short");
  std::memcpy(numbers.data(), bytes.data(), bytes.size());
  if (numbers.back() != Checksum(numbers.data(), bytes.size() - 8))
    return Fail(ErrorCode::kCorrupt, path + " does not match its checksum");
  std::set<Name> listed;
  for (size_t i = 0; i + 1 < numbers.size(); i += 2) listed.emplace(ChunkId{numbers[i]}, InstanceId{numbers[i + 1]});
  std::lock_guard lock(mutex_);
  for (const Name& name : present) {
    if (listed.contains(name)) waiting_.insert(name);
  }
  saved_ = listed.size();
  size_ = waiting_.size() + unwanted_.size();
  return {};
}

Result<bool> Suspects::Save(Files& files, const std::string& directory, bool exact) {
  std::vector<uint64_t> numbers;
  {
    std::lock_guard lock(mutex_);
    const bool shrunk = size_ < saved_ && (exact || size_ <= saved_ / 2);
    if (!std::exchange(grown_, false) && !shrunk) return saved_ > 0;
    for (const std::set<Name>* names : {&waiting_, &unwanted_}) {
      for (const auto& [chunk, instance] : *names) numbers.insert(numbers.end(), {chunk.value, instance.value});
    }
  }
  const size_t count = numbers.size() / 2;
  numbers.push_back(Checksum(numbers.data(), numbers.size() * 8));
  Status written =
      ReplaceFile(files, directory, kSuspectsName, {reinterpret_cast<const char*>(numbers.data()), numbers.size() * 8});
  std::lock_guard lock(mutex_);
  grown_ |= !written;
  TRY(std::move(written));
  saved_ = count;
  return count > 0;
}

}  // namespace shoal
