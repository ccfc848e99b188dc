// Which names the kernel may have cached, by directory.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/ids.h"
#include "fuse/state/ledger.h"

namespace shoal::fuse {

// How long the kernel may cache a name: `first` normally, and the longer `again` if the kernel looks the name up again
// soon after the first timeout has expired.
struct NameTimeouts {
  Duration first, again;
};

// The body of a name's record in the ledger, which the name follows. `inode` is 0 if the name leads to none, or to an
// unknown one.
struct SavedName {
  uint64_t directory = 0, inode = 0;
};

// Tracks the names (dentries) that the kernel may have cached. The kernel trusts a name until its timeout, and can be
// made to revalidate sooner only name by name, so the mount must remember each one. Owner: KernelCaches; runs on the
// mount's event loop. Reports no errors.
class CachedNames {
 public:
  using Time = std::chrono::steady_clock::time_point;
  // After another client has changed a directory, the kernel may not cache its names for this long. If that client
  // makes another change, it then need not wait for cached names to expire.
  static constexpr auto kShared = std::chrono::seconds(10);
  static constexpr size_t kMax = 1'000'000;  // limit on tracked names, which take about 130 bytes each

  explicit CachedNames(Ledger& ledger) : ledger_(ledger) {}
  // Loads the names that the mount's previous worker process has saved. `until` is the time by which they all time out
  // in the kernel.
  void Inherit(Time until) {
    for (Record& record : ledger_.Inherit(RecordKind::kName)) {
      std::string name = record.text<SavedName>();
      const InodeId directory(record.body<SavedName>().directory), inode(record.body<SavedName>().inode);
      size_ += names_[directory].try_emplace(std::move(name), Name{std::move(record), {}, inode}).second;
      Prolong(directory, until);
    }
  }

  // Records a name that is about to be sent to the kernel. Returns the cache timeout to send with it; 0 means that the
  // kernel must not cache the name. `inode` is what the name leads to, if anything.
  Duration Add(InodeId directory, const std::string& name, Time now, NameTimeouts timeouts, InodeId inode = {}) {
    if (size_ >= kMax) return {};
    if (!shared_until_.empty()) {
      auto shared = shared_until_.find(directory);
      if (shared != shared_until_.end() && now < shared->second) return {};
    }
    Time& told = Put(directory, name, inode).told;
    const bool timed_out = told == Time() || now - told >= timeouts.first;
    const Duration timeout = timed_out && told != Time() && now - told < kSoon ? timeouts.again : timeouts.first;
    if (timed_out) told = now;
    Prolong(directory, now + timeout);
    return timeout;
  }
  // Records a name that the kernel may have cached already. Unlike Add, it never refuses.
  void Insert(InodeId directory, const std::string& name) { Put(directory, name, InodeAt(directory, name)); }
  // Records that the kernel may trust some cached name of `directory` until `until`.
  void Prolong(InodeId directory, Time until) {
    if (until > Until(directory)) until_[directory] = until;
  }
  Time Until(InodeId directory) const {
    const auto found = until_.find(directory);
    return found == until_.end() ? Time() : found->second;
  }
  // Removes a name that the kernel has forgotten. Returns whether the name was tracked as possibly cached.
  bool Remove(InodeId directory, const std::string& name) {
    auto it = names_.find(directory);
    if (it == names_.end() || it->second.erase(name) == 0) return false;
    --size_;
    if (it->second.empty()) names_.erase(it);
    return true;
  }
  // The effect of a rename on the names that the kernel may have cached.
  struct Change {
    bool moved = false;     // the renamed entry may be cached, now under its new name
    bool replaced = false;  // the kernel may have cached the entry that the rename replaced
  };
  // Updates the tracked names for a rename. With `exchange`, both names stay.
  Change Move(InodeId from, const std::string& name, InodeId to, const std::string& new_name, bool exchange) {
    const InodeId source = InodeAt(from, name), target = InodeAt(to, new_name);
    bool moved = Remove(from, name), replaced = Remove(to, new_name);
    // A name that the mount is invalidating in the kernel still counts as cached: the invalidation blocks until this
    // rename ends, and then misses the entry, which has another name by then.
    moved |= IsExpiring(from, name), replaced |= IsExpiring(to, new_name);
    const bool cached = moved || (exchange && replaced);
    if (cached) Put(to, new_name, source);
    if (cached && exchange) Put(from, name, target);
    if (cached) Prolong(to, Until(from));
    if (cached && exchange) Prolong(from, Until(to));
    return {cached, replaced};
  }
  // For the duration kShared, Add lets the kernel cache no new names in `directory`.
  void Share(InodeId directory, Time now) {
    if (shared_until_.size() >= sweep_at_) {
      std::erase_if(shared_until_, [now](auto& one) { return one.second <= now; });
      sweep_at_ = std::max(kMaxShared, 2 * shared_until_.size());
    }
    shared_until_[directory] = now + kShared;
  }
  // Calls Share, and returns the names in `directory` that the kernel must revalidate because another client is
  // changing it. The caller must invalidate them, repeat this call until it returns none, and then call Expired.
  std::vector<std::string> Take(InodeId directory, Time now) {
    Share(directory, now);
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
  // Returns the directory's names that lead to a known inode, including those that Take has returned since the last
  // Expired.
  std::vector<std::pair<std::string, InodeId>> NamesIn(InodeId directory) const {
    std::vector<std::pair<std::string, InodeId>> names;
    for (const auto* table : {&names_, &expiring_}) {
      const auto it = table->find(directory);
      if (it == table->end()) continue;
      for (const auto& [name, kept] : it->second) {
        if (kept.inode) names.emplace_back(name, kept.inode);
      }
    }
    return names;
  }
  void Expired(InodeId directory) {
    expiring_.erase(directory);
    until_.erase(directory);
  }
  // Removes the names of a directory that the kernel has forgotten.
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
    InodeId inode{};
  };
  Name& Put(InodeId directory, const std::string& name, InodeId inode) {
    const auto [at, is_new] = names_[directory].try_emplace(name);
    if (is_new) at->second.record = ledger_.Put(RecordKind::kName, SavedName{directory.value, inode.value}, name);
    else if (at->second.record) at->second.record.body<SavedName>().inode = inode.value;
    size_ += is_new;
    at->second.inode = inode;
    return at->second;
  }
  InodeId InodeAt(InodeId directory, const std::string& name) const {
    for (const auto* table : {&names_, &expiring_}) {
      const auto names = table->find(directory);
      if (names == table->end()) continue;
      if (const auto found = names->second.find(name); found != names->second.end()) return found->second.inode;
    }
    return {};
  }
  bool IsExpiring(InodeId directory, const std::string& name) const {
    auto it = expiring_.find(directory);
    return it != expiring_.end() && it->second.contains(name);
  }

  static constexpr size_t kMaxShared = 10'000;  // size of `shared_until_` at which expired entries are first purged
  static constexpr auto kSoon = std::chrono::seconds(15);

  using Names = std::unordered_map<std::string, Name>;

  Ledger& ledger_;
  std::unordered_map<InodeId, Names> names_, expiring_;
  std::unordered_map<InodeId, Time> shared_until_, until_;
  size_t size_ = 0, sweep_at_ = kMaxShared;
};

}  // namespace shoal::fuse
