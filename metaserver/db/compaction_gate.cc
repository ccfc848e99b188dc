// Compiled without RTTI, as LevelDB itself is.
#include "metaserver/db/compaction_gate.h"

#include <leveldb/db.h>
#include <leveldb/env.h>

#include <algorithm>
#include <cmath>
#include <sstream>
#include <utility>

#include "common/base/clock.h"
#include "metaserver/db/slice.h"

namespace shoal::meta {

// The limits are those of VersionSet::Finalize in LevelDB's db/version_set.cc, the table is DBImpl::GetProperty's.
bool CompactionGate::IsOverfull(const std::string& stats) {
  constexpr int kLevel0Files = 4;
  const size_t rule = stats.rfind("---\n");
  if (rule == std::string::npos) return true;
  std::istringstream rows(stats.substr(rule + 4));
  for (std::string row; std::getline(rows, row);) {
    int level = 0, files = 0;
    double mib = 0;
    if (!(std::istringstream(row) >> level >> files >> mib)) return true;
    if (level == 0 ? files >= kLevel0Files : mib > std::pow(10, level)) return true;
  }
  return false;
}

void CompactionGate::Guard(leveldb::DB* db, std::chrono::milliseconds pause) {
  std::unique_lock lock(mutex_);
  if (db == guarded_) return;
  guarded_ = nullptr;
  wishes_.clear();
  lock.unlock();
  changed_.notify_one();
  wished_.notify_one();
  if (thread_.joinable()) thread_.join();
  if (compactor_.joinable()) compactor_.join();
  if (!db) return;
  lock.lock();
  guarded_ = db;
  thread_ = std::thread([this, db, pause] { Run(db, pause); });
}

void CompactionGate::Compact(const ScanRange& range) {
  constexpr size_t kMostWishes = 8;
  const std::lock_guard lock(mutex_);
  std::erase_if(wishes_, [&](const ScanRange& wish) { return !(wish.first < range.first || range.end < wish.end); });
  if (!guarded_ || wishes_.size() >= kMostWishes) return;
  wishes_.push_back(range);
  if (!compactor_.joinable()) compactor_ = std::thread([this, db = guarded_] { CompactRanges(db); });
  wished_.notify_one();
}

void CompactionGate::CompactRanges(leveldb::DB* db) {
  std::unique_lock lock(mutex_);
  while (true) {
    wished_.wait(lock, [this] { return !wishes_.empty() || !guarded_; });
    if (!guarded_) return;
    const ScanRange range = wishes_.front();
    wishes_.pop_front();
    compacting_ = true;
    changed_.notify_one();
    lock.unlock();
    const auto began = Now();
    const leveldb::Slice first = SliceOf(range.first), end = SliceOf(range.end);
    db->CompactRange(&first, &end);
    lock.lock();
    compacting_ = false;
    wished_.wait_for(lock, 9 * (Now() - began), [this] { return !guarded_; });
  }
}

void CompactionGate::Schedule(Work work, void* argument) {
  const std::lock_guard lock(mutex_);
  if (!guarded_) return env_.Schedule(work, argument);
  work_ = work;
  argument_ = argument;
  changed_.notify_one();
}

void CompactionGate::Rotated() {
  const std::lock_guard lock(mutex_);
  rotated_ = true;
  changed_.notify_one();
}

// Levels change only by the work that is let through, so one look at them is enough.
void CompactionGate::Run(leveldb::DB* db, std::chrono::milliseconds pause) {
  std::unique_lock lock(mutex_);
  while (true) {
    changed_.wait(lock, [this] { return work_ || !guarded_; });
    if (!work_) return;
    lock.unlock();
    std::string stats;
    const bool necessary = !db->GetProperty("leveldb.stats", &stats) || IsOverfull(stats);
    lock.lock();
    if (!necessary) changed_.wait_for(lock, pause, [this] { return rotated_ || compacting_ || !guarded_; });
    rotated_ = false;
    env_.Schedule(std::exchange(work_, nullptr), argument_);
  }
}

}  // namespace shoal::meta
