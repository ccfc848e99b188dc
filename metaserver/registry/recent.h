// Recent: caches values computed from all servers, so that a large cluster is not iterated over for each request.
#pragma once

#include <map>
#include <utility>
#include <variant>

#include "common/base/test_cap.h"
#include "metaserver/registry/registry.h"

namespace shoal {

inline bool IsCheapToWalk(const ServerRegistry& registry) {
  static const size_t kFewServers = TestCap<size_t>(16);
  return registry.all().size() <= kFewServers;
}

// Decides when a value computed from the server registry must be recomputed: when the registry's changes() counter has
// moved, after one second, and on every use if there are few servers.
class Freshness {
 public:
  static constexpr Duration kLife = 1s;

  // Returns true if the caller must recompute the value now, and then considers it fresh.
  bool Renew(const ServerRegistry& registry, BootTime now) {
    if (!IsCheapToWalk(registry) && changes_ == registry.changes() && now - made_ < kLife) return false;
    changes_ = registry.changes();
    made_ = now;
    return true;
  }

 private:
  uint64_t changes_ = 0;
  BootTime made_{0};
};

// A cache of values computed from the server registry. It is cleared when the registry's changes() counter has moved,
// after one second, and on every use if there are few servers. Namespace thread.
template <typename Value, typename Key = std::monostate>
class Recent {
 public:
  // Returns the cached value for `key`, calling `make` if there is none. The reference is valid until the next call.
  template <typename Make>
  const Value& Get(const ServerRegistry& registry, BootTime now, const Key& key, Make make) const {
    if (freshness_.Renew(registry, now)) values_.clear();
    const auto found = values_.find(key);
    return found != values_.end() ? found->second : values_.emplace(key, make()).first->second;
  }

 private:
  mutable Freshness freshness_;
  mutable std::map<Key, Value> values_;
};

}  // namespace shoal
