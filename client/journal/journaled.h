// Journaled: a number that a successor finds as it was last set.
#pragma once

#include <atomic>
#include <cstdint>

namespace shoal::client {

// Sets a word of the journal. A process that is killed has set all of it or none, in the order of the program.
inline void StoreWord(uint64_t& word, uint64_t value) {
  std::atomic_ref(word).store(value, std::memory_order_release);
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

// An integer, bool or enum that starts as 0. Until it is attached it is a plain value. No errors.
template <typename T>
class Journaled {
 public:
  Journaled() = default;
  Journaled(const Journaled&) = delete;
  Journaled& operator=(const Journaled&) = delete;

  // Takes the value of the word, which must outlive the last assignment.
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
