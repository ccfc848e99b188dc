// HedgeBudget: limits how often a read of erasure-coded data is rebuilt from other parts because its own part is slow.
#pragma once

#include <algorithm>

namespace shoal::client {

// Lets one read in ten be rebuilt from other erasure-coded parts merely because a server is slow. Each such read takes
// k more requests, which would make a busy cluster busier.
class HedgeBudget {
 public:
  static constexpr int kReadsPerHedge = 10;
  static constexpr int kSavedHedges = 8;  // the largest burst, and the initial allowance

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
