// HeadLoad: counts the bytes of unfinished writes for which this server is first in the replication chain.
#pragma once

#include <map>

#include "chunkserver/replica/requester.h"
#include "common/base/mutex.h"

namespace shoal {

// Limits the bytes of unfinished writes that this server has accepted directly from clients. It forwards those writes
// to the other replicas' servers, whose memory they would otherwise fill. Owned by the Node. Thread-safe.
class HeadLoad {
 public:
  static constexpr int64_t kLimit = 256 << 20;

  // Adds `bytes` to the client's total. Call again with the negative amount when the write ends.
  void Add(const Requester& who, int64_t bytes) {
    if (bytes == 0) return;
    const MutexLock lock(mutex_);
    total_ += bytes;
    if ((clients_[who] += bytes) == 0) clients_.erase(who);
  }
  // Returns whether to refuse a write. Above kLimit, refuses clients that already use their equal share of it. Above
  // 1.5 times kLimit, refuses all clients.
  bool Refuses(const Requester& who) const {
    const MutexLock lock(mutex_);
    if (total_ <= kLimit) return false;
    if (total_ > kLimit + kLimit / 2) return true;
    const auto own = clients_.find(who);
    return own != clients_.end() && own->second >= kLimit / std::ssize(clients_);
  }

 private:
  mutable Mutex mutex_;
  std::map<Requester, int64_t> clients_ SHOAL_GUARDED_BY(mutex_);
  int64_t total_ SHOAL_GUARDED_BY(mutex_) = 0;
};

}  // namespace shoal
