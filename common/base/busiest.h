// Busiest: which few of very many keys have the most, in little memory and without looking at all of them later.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

namespace shoal {

// The space-saving sketch (Metwally, Agrawal, El Abbadi 2005): a fixed number of keys; a new one takes the place and
// the weight of the lightest. A key with more than its share (all weight / capacity) is always among them; the values
// are of the time since the key came in, so they never say too much. Not thread-safe.
template <typename Key, typename Value>
class Busiest {
 public:
  explicit Busiest(size_t capacity) : capacity_(capacity) {
    keys_.reserve(capacity);
    weights_.reserve(capacity);
    values_.reserve(capacity);
  }

  // Adds to the weight of `key`; what belongs to it.
  Value& Count(const Key& key, uint64_t weight = 1) {
    size_t at = std::find(keys_.begin(), keys_.end(), key) - keys_.begin();
    if (at == keys_.size() && at < capacity_) {
      keys_.push_back(key);
      weights_.push_back(0);
      values_.emplace_back();
    } else if (at == keys_.size()) {
      at = std::min_element(weights_.begin(), weights_.end()) - weights_.begin();
      keys_[at] = key;
      values_[at] = {};
    }
    weights_[at] += weight;
    return values_[at];
  }

  // Calls `visit(key, value)` for each.
  template <typename Visit>
  void ForEach(Visit visit) const {
    for (size_t i = 0; i < keys_.size(); ++i) visit(keys_[i], values_[i]);
  }
  void Clear() {
    keys_.clear();
    weights_.clear();
    values_.clear();
  }

 private:
  const size_t capacity_;
  std::vector<Key> keys_;  // apart from the rest: they are searched
  std::vector<uint64_t> weights_;
  std::vector<Value> values_;
};

}  // namespace shoal
