// HeadLoad: counts the bytes of unfinished writes for which this server is first in the replication chain.
#pragma once

#include <map>
#include <mutex>

#include "chunkserver/replica/requester.h"

namespace shoal {

// Limits the bytes of unfinished writes that this server has accepted directly from clients. It forwards those writes
// to the other replicas' servers, whose memory they would otherwise fill. Owned by the Node. Thread-safe.
class HeadLoad {
 public:
  static constexpr int64_t kLimit = 256 << 20;

  // Adds `bytes` to the client's total. Call again with the negative amount when the write ends.
  void Add(const Requester& who, int64_t bytes) {
    if (bytes == 0) return;
    std::lock_guard lock(mutex_);
    total_ += bytes;
    if ((clients_[who] += bytes) == 0) clients_.erase(who);
  }
  // Returns whether to refuse a write. Above kLimit, refuses clients that already use their equal share of it. Above
  // 1.5 times kLimit, refuses all clients.
  bool Refuses(const Requester& who) const {
    std::lock_guard lock(mutex_);
    if (total_ <= kLimit) return false;
    if (total_ > kLimit + kLimit / 2) return true;
    const auto own = clients_.find(who);
    return own != clients_.end() && own->second >= kLimit / std::ssize(clients_);
  }

 private:
  mutable std::mutex mutex_;  // guards what follows
  std::map<Requester, int64_t> clients_;
  int64_t total_ = 0;
};

}  // namespace shoal
