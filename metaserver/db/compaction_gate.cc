// Compiled without RTTI, as LevelDB itself is.
#include "metaserver/db/compaction_gate.h"

#include <leveldb/db.h>
#include <leveldb/env.h>

#include <cmath>
#include <sstream>
#include <utility>

namespace shoal::meta {

// The size limits of the levels match those of VersionSet::Finalize in LevelDB's db/version_set.cc. `stats` is the text
// table that DBImpl::GetProperty prints.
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
  MutexLock lock(mutex_);
  guarding_ = false;
  lock.Unlock();
  changed_.NotifyOne();
  if (thread_.joinable()) thread_.join();
  if (!db) return;
  lock.Lock();
  guarding_ = true;
  thread_ = std::thread([this, db, pause] { Run(db, pause); });
}

void CompactionGate::Schedule(Work work, void* argument) {
  const MutexLock lock(mutex_);
  if (!guarding_) return env_.Schedule(work, argument);
  work_ = work;
  argument_ = argument;
  changed_.NotifyOne();
}

void CompactionGate::Rotated() {
  const MutexLock lock(mutex_);
  rotated_ = true;
  changed_.NotifyOne();
}

// Starts each piece of LevelDB's background work, after a pause unless a level is over its limit. Only that work
// changes the levels, so they need no second check during the pause.
void CompactionGate::Run(leveldb::DB* db, std::chrono::milliseconds pause) {
  MutexLock lock(mutex_);
  while (true) {
    while (!work_ && guarding_) changed_.Wait(lock);
    if (!work_) return;
    lock.Unlock();
    std::string stats;
    const bool necessary = !db->GetProperty("leveldb.stats", &stats) || IsOverfull(stats);
    lock.Lock();
    if (!necessary) {
      const auto deadline = CondVar::After(pause);
      while (!rotated_ && guarding_ && changed_.WaitUntil(lock, deadline)) continue;
    }
    rotated_ = false;
    env_.Schedule(std::exchange(work_, nullptr), argument_);
  }
}

}  // namespace shoal::meta
