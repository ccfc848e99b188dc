// Stride: recognises reads at a constant distance from each other, and predicts the next ones.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <optional>

namespace shoal::client {

// Follows the reads of one handle, as of a column of an array or of a file from its end. The kernel rounds reads to
// pages, so a distance may vary by a page. A plain value.
class Stride {
 public:
  struct Range {
    uint64_t begin = 0, end = 0;
    int64_t step = 0;  // the value that steps() will have after the read of this range
  };
  static constexpr int64_t kPage = 4096;
  static constexpr int64_t kLeastSteps = 3;  // equal distances before the first prediction
  static constexpr int64_t kMostAhead = 64;

  Stride() = default;
  // Records a read. Returns false if it does not continue the series, and so begins a new one.
  bool Note(uint64_t offset, uint64_t length) {
    const int64_t distance = static_cast<int64_t>(offset) - last_;
    const bool continues = steps_ > 0 && distance != 0 && std::abs(distance - Distance(1)) <= kPage &&
                           std::abs(static_cast<int64_t>(length) - length_) <= kPage;
    if (!continues) *this = Stride(last_, static_cast<int64_t>(length));
    if (continues && (distance != Distance(1) || static_cast<int64_t>(length) != length_)) slack_ = kPage;
    length_ = std::max(length_, static_cast<int64_t>(length));
    last_ = static_cast<int64_t>(offset);
    predicted_ = std::max(predicted_, ++steps_);
    return continues;
  }

  // Returns the next range to prefetch, or nullopt if enough are predicted. No range is returned twice. The more reads
  // the series has had, the further it looks ahead, up to `most_bytes` and within a file of `size` bytes.
  std::optional<Range> Next(uint64_t size, uint64_t most_bytes) {
    const int64_t ahead = predicted_ + 1 - steps_, width = length_ + 2 * slack_;
    if (steps_ < kLeastSteps || ahead > std::min(steps_, kMostAhead)) return std::nullopt;
    const int64_t at = last_ + Distance(ahead);
    if (at < 0 || static_cast<uint64_t>(at) >= size || static_cast<uint64_t>(ahead * width) > most_bytes)
      return std::nullopt;
    ++predicted_;
    const int64_t begin = std::max<int64_t>(slack_ ? (at - slack_) / kPage * kPage : at, 0);
    return Range{static_cast<uint64_t>(begin), static_cast<uint64_t>(at + length_ + slack_), predicted_};
  }

  int64_t steps() const { return steps_; }

 private:
  Stride(int64_t first, int64_t length) : first_(first), length_(length) {}
  // Returns the distance that `steps` steps cover, by the mean so far.
  int64_t Distance(int64_t steps) const {
    const int64_t covered = last_ - first_;
    return covered / steps_ * steps + covered % steps_ * steps / steps_;
  }

  int64_t first_ = 0, last_ = 0;  // the offsets of the series' first and last read
  int64_t length_ = 0;            // of its longest read
  int64_t steps_ = 0;             // the number of distances between them
  int64_t predicted_ = 0;         // the last step that Next has returned
  int64_t slack_ = 0;             // what a range adds on each side, if the series is not exact
};

}  // namespace shoal::client
