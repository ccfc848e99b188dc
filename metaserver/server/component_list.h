// ComponentList: owns the parts of a metaserver, and takes them through their lives together.
#pragma once

#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

#include "metaserver/txn/component.h"

namespace shoal::meta {

// Keeps them in the order in which they were added, and destroys them in the opposite one. Those that are Components
// are also started and stopped; component.h has the steps and their threads.
class ComponentList {
 public:
  ComponentList() = default;
  ComponentList(const ComponentList&) = delete;
  ComponentList& operator=(const ComponentList&) = delete;
  ~ComponentList();

  template <typename T, typename... Args>
  T& Add(Args&&... args) {
    return Adopt(std::make_unique<T>(std::forward<Args>(args)...));
  }
  template <typename T>
  T& Adopt(std::unique_ptr<T> part) {
    T& added = *part;
    if constexpr (std::is_base_of_v<Component, T>) components_.push_back(&added);
    owned_.emplace_back(std::move(part));
    return added;
  }

  void Register();
  // Ends with the first error.
  Task<Status> Start();
  Task<void> Stop();

 private:
  std::vector<std::shared_ptr<void>> owned_;
  std::vector<Component*> components_;
};

}  // namespace shoal::meta
