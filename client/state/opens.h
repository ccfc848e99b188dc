// Opens: how often a file is open here, and what the metaserver knows of that.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "client/base/attr.h"

namespace shoal::client {

// Under a lease a file is opened without asking the metaserver, which is told afterwards: an open is first unreported
// (only ones to read may stay so, and need never be told of when they end soon), then its report is under way, then it
// is known. The metaserver counts opens: only what it knows may be released, keeps a removed file alive, and allows to
// ask for chunks whatever the file's mode. Owner: the file's InodeState; lives on the engine's loop. No errors.
class Opens {
 public:
  int count() const { return count_; }
  void Add() { ++count_; }
  // True: it was the last.
  bool Remove() { return --count_ == 0; }

  // ---- unreported ----
  // One of those that were added is known to nobody else. `opener`: on whose behalf it is to be reported.
  void AddUnreported(const Cred& opener) { unreported_.push_back(opener); }
  bool HasUnreported() const { return !unreported_.empty(); }
  // One ends before it was reported. False: there is none.
  bool DropUnreported() {
    if (unreported_.empty()) return false;
    unreported_.pop_back();
    return true;
  }
  // The caller reports them, or has done so.
  std::vector<Cred> TakeUnreported() { return std::exchange(unreported_, {}); }

  // ---- reports under way ----
  // `ordered`: the metaserver executes it before whatever this client asks for next.
  uint64_t BeginReport(bool ordered) {
    unordered_ += ordered ? 0 : 1;
    reports_.emplace(next_report_, ordered);
    return next_report_++;
  }
  void EndReport(uint64_t report) {
    auto it = reports_.find(report);
    unordered_ -= it->second ? 0 : 1;
    reports_.erase(it);
  }
  bool HasReports() const { return !reports_.empty(); }
  bool HasUnorderedReports() const { return unordered_ > 0; }
  // Whether one is under way that was begun before this.
  bool HasReportsBefore(uint64_t report) const { return !reports_.empty() && reports_.begin()->first < report; }
  uint64_t next_report() const { return next_report_; }

 private:
  int count_ = 0;
  std::vector<Cred> unreported_;
  std::map<uint64_t, bool> reports_;  // whether each is ordered
  int unordered_ = 0;
  uint64_t next_report_ = 1;
};

}  // namespace shoal::client
