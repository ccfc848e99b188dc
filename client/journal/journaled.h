// Journaled: a number kept in shared memory, so that the process that takes over the mount finds its last value.
#pragma once

#include <atomic>
#include <cstdint>

namespace shoal::client {

// Sets a word of the journal atomically and in program order, so a kill at any point leaves a consistent state.
inline void StoreWord(uint64_t& word, uint64_t value) {
  std::atomic_ref(word).store(value, std::memory_order_release);
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

// An integer, bool or enum that starts as 0. After Attach, each assignment is also stored in the journal. No errors.
template <typename T>
class Journaled {
 public:
  Journaled() = default;
  Journaled(const Journaled&) = delete;
  Journaled& operator=(const Journaled&) = delete;

  // Loads the value from `word`, and stores later assignments there. `word` must outlive the last assignment.
  void Attach(uint64_t& word) {
    word_ = &word;
    value_ = static_cast<T>(word);
  }
  Journaled& operator=(T value) {
    value_ = value;
    if (word_) StoreWord(*word_, static_cast<uint64_t>(value));
    return *this;
  }
  T get() const { return value_; }
  operator T() const { return value_; }

 private:
  T value_{};
  uint64_t* word_ = nullptr;
};

}  // namespace shoal::client
