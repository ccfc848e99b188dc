// Which names the kernel may have cached, by directory.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// For how long a name is lent: at first, and when the kernel soon asks for it again. A plain value.
struct NameTimeouts {
  Duration first, again;
};

// The kernel believes a name for some seconds after it was told of it, and can be made to ask sooner only name by name.
// So each one is kept here until then. Owner: KernelCaches. On the mount's loop. No errors.
class CachedNames {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // Where others are at work, names are not cached for so long: then there is nothing to wait for when they come back.
  static constexpr auto kShared = std::chrono::seconds(10);
  static constexpr size_t kMax = 1'000'000;  // of some 130 bytes each

  explicit CachedNames(Ledger& ledger) : ledger_(ledger) {}
  // `until`: when they have timed out.
  void Inherit(Time until) {
    for (Record& record : ledger_.Inherit(RecordKind::kName)) {
      std::string name = record.text<uint64_t>();
      const InodeId directory(record.body<uint64_t>());
      size_ += names_[directory].try_emplace(std::move(name), Name{std::move(record)}).second;
      Prolong(directory, until);
    }
  }

  // The kernel is about to be told of it. Gives its timeout; 0: the kernel must not cache it.
  Duration Add(InodeId directory, const std::string& name, Time now, NameTimeouts timeouts) {
    if (size_ >= kMax) return {};
    if (!shared_until_.empty()) {
      auto shared = shared_until_.find(directory);
      if (shared != shared_until_.end() && now < shared->second) return {};
    }
    Time& told = Put(directory, name).told;
    const bool timed_out = told == Time() || now - told >= timeouts.first;
    const Duration timeout = timed_out && told != Time() && now - told < kSoon ? timeouts.again : timeouts.first;
    if (timed_out) told = now;
    Prolong(directory, now + timeout);
    return timeout;
  }
  // The kernel may have cached it already.
  void Insert(InodeId directory, const std::string& name) { Put(directory, name); }
  // A name of the directory may be believed until then.
  void Prolong(InodeId directory, Time until) {
    if (until > Until(directory)) until_[directory] = until;
  }
  Time Until(InodeId directory) const {
    const auto found = until_.find(directory);
    return found == until_.end() ? Time() : found->second;
  }
  // Those in which the kernel may have cached a name.
  std::vector<InodeId> Directories() const {
    std::vector<InodeId> directories;
    directories.reserve(until_.size());
    for (const auto& [directory, until] : until_) directories.push_back(directory);
    return directories;
  }
  // The kernel has forgotten it. Whether it may have cached it.
  bool Remove(InodeId directory, const std::string& name) {
    auto it = names_.find(directory);
    if (it == names_.end() || it->second.erase(name) == 0) return false;
    --size_;
    if (it->second.empty()) names_.erase(it);
    return true;
  }
  // What a rename does to names that the kernel may have cached. A plain value.
  struct Change {
    bool moved = false;     // it takes one along, which is cached by the new name now
    bool replaced = false;  // it forgets what had the new name
  };
  // `exchange`: both names stay.
  Change Move(InodeId from, const std::string& name, InodeId to, const std::string& new_name, bool exchange) {
    bool moved = Remove(from, name), replaced = Remove(to, new_name);
    // Who expires it waits for the end of this rename, and then finds nothing by that name.
    moved |= IsExpiring(from, name), replaced |= IsExpiring(to, new_name);
    const bool cached = moved || (exchange && replaced);
    if (cached) Insert(to, new_name);
    if (cached && exchange) Insert(from, name);
    if (cached) Prolong(to, Until(from));
    if (cached && exchange) Prolong(from, Until(to));
    return {cached, replaced};
  }
  // Others change the directory: what is to expire. To be asked again, until there is nothing: then Expired is called.
  std::vector<std::string> Take(InodeId directory, Time now) {
    if (shared_until_.size() >= sweep_at_) {
      std::erase_if(shared_until_, [now](auto& one) { return one.second <= now; });
      sweep_at_ = std::max(kMaxShared, 2 * shared_until_.size());
    }
    shared_until_[directory] = now + kShared;
    auto it = names_.find(directory);
    if (it == names_.end()) return {};
    std::vector<std::string> names;
    names.reserve(it->second.size());
    for (const auto& [name, kept] : it->second) names.push_back(name);
    size_ -= names.size();
    expiring_[directory].merge(it->second);
    names_.erase(it);
    return names;
  }
  // After a Take for which nobody else has asked.
  void Unshare(InodeId directory) { shared_until_.erase(directory); }
  void Expired(InodeId directory) {
    expiring_.erase(directory);
    until_.erase(directory);
  }
  // The kernel knows nothing of the directory any more.
  void Forget(InodeId directory) {
    until_.erase(directory);
    auto it = names_.find(directory);
    if (it == names_.end()) return;
    size_ -= it->second.size();
    names_.erase(it);
  }
  size_t size() const { return size_; }

 private:
  struct Name {
    Record record;
    Time told{};
  };
  Name& Put(InodeId directory, const std::string& name) {
    const auto [at, is_new] = names_[directory].try_emplace(name);
    if (is_new) at->second.record = ledger_.Put(RecordKind::kName, directory.value, name);
    size_ += is_new;
    return at->second;
  }
  bool IsExpiring(InodeId directory, const std::string& name) const {
    auto it = expiring_.find(directory);
    return it != expiring_.end() && it->second.contains(name);
  }

  static constexpr size_t kMaxShared = 10'000;  // then those are left out whose time is over
  static constexpr auto kSoon = std::chrono::seconds(15);

  using Names = std::unordered_map<std::string, Name>;

  Ledger& ledger_;
  std::unordered_map<InodeId, Names> names_, expiring_;
  std::unordered_map<InodeId, Time> shared_until_, until_;
  size_t size_ = 0, sweep_at_ = kMaxShared;
};

}  // namespace shoal::fuse
