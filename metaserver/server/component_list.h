// ComponentList: owns the components of a metaserver, and starts, stops and destroys them together.
#pragma once

#include <memory>
#include <type_traits>
#include <utility>
#include <vector>

#include "metaserver/txn/component.h"

namespace shoal::meta {

// Owns objects, and destroys them in the reverse of the order in which they were added. Those derived from Component
// are also started and stopped; component.h describes the steps and their threads.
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
  // Starts the components in order. Stops at the first error, and returns it.
  Task<Status> Start();
  Task<void> Stop();

 private:
  std::vector<std::shared_ptr<void>> owned_;
  std::vector<Component*> components_;
};

}  // namespace shoal::meta
