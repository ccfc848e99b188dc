// Opens: counts this client's opens of a file, and tracks which of them the metaserver knows about.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "client/base/attr.h"

namespace shoal::client {

// Counts the opens of one file. With a lease, the client may open a file without asking, and report the open to the
// metaserver afterwards. Only read-only opens may stay unreported, and those that are closed soon are often never
// reported. An open must have reached the metaserver before it can be released there, keep an unlinked file alive, or
// allow fetching chunk locations regardless of the file's mode. Owner: the file's InodeState; used on the engine's
// event loop.
class Opens {
 public:
  int count() const { return count_; }
  void Add() { ++count_; }
  // Counts a close. Returns true if the file is no longer open.
  bool Remove() { return --count_ == 0; }

  // ---- unreported ----
  // Marks an open, already counted by Add, as not yet reported to the metaserver. It will be reported with the
  // credentials `opener`.
  void AddUnreported(const Cred& opener) { unreported_.push_back(opener); }
  bool HasUnreported() const { return !unreported_.empty(); }
  // Cancels one unreported open, because it was closed before being reported. Returns false if there is none.
  bool DropUnreported() {
    if (unreported_.empty()) return false;
    unreported_.pop_back();
    return true;
  }
  // Removes the unreported opens, and returns their credentials. The caller must report them to the metaserver, unless
  // it already has.
  std::vector<Cred> TakeUnreported() { return std::exchange(unreported_, {}); }

  // ---- reports under way ----
  // Notes that a request reporting an open is being sent, and returns an id for EndReport. `ordered` says that the
  // metaserver will execute it before this client's later requests.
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
  // Returns whether a request that reports an open to the metaserver, with an id below `report`, is still unanswered.
  bool HasReportsBefore(uint64_t report) const { return !reports_.empty() && reports_.begin()->first < report; }
  uint64_t next_report() const { return next_report_; }

 private:
  int count_ = 0;
  std::vector<Cred> unreported_;
  // Unanswered requests that report an open: id -> whether the metaserver executes it before later requests.
  std::map<uint64_t, bool> reports_;
  int unordered_ = 0;
  uint64_t next_report_ = 1;
};

}  // namespace shoal::client
