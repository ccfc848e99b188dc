// HedgeBudget: how many reads may be decoded only because their part is slow.
#pragma once

#include <algorithm>

namespace shoal::client {

// A tenth of them: each takes k more requests, which would make a busy cluster busier. A plain value.
class HedgeBudget {
 public:
  static constexpr int kReadsPerHedge = 10;
  static constexpr int kSavedHedges = 8;  // at most, and at the start

  void CountRead() { reads_ = std::min(reads_ + 1, kSavedHedges * kReadsPerHedge); }
  bool Spend() {
    if (reads_ < kReadsPerHedge) return false;
    reads_ -= kReadsPerHedge;
    return true;
  }

 private:
  int reads_ = kSavedHedges * kReadsPerHedge;
};

}  // namespace shoal::client
