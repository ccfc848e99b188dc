// Recent: what is computed from all servers, kept so that a large cluster is not walked for each request.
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

// Says when something that was computed from the registry must be computed again: after any of its changes(), after a
// second, and always while it has few servers. A plain value.
class Freshness {
 public:
  static constexpr Duration kLife = 1s;

  // True: the caller computes it now.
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

// Values by key, for as long as they are fresh. Namespace thread.
template <typename Value, typename Key = std::monostate>
class Recent {
 public:
  // The answer lives until the next call.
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
