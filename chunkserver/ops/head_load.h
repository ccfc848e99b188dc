// HeadLoad: the bytes of the writes in work that this server heads.
#pragma once

#include <map>
#include <mutex>

#include "chunkserver/replica/requester.h"

namespace shoal {

// They are bounded, since what a head forwards fills the memory of others. Owner: Node. Any thread. No errors.
class HeadLoad {
 public:
  static constexpr int64_t kLimit = 256 << 20;

  // Negative when the write has ended.
  void Add(const Requester& who, int64_t bytes) {
    if (bytes == 0) return;
    std::lock_guard lock(mutex_);
    total_ += bytes;
    if ((clients_[who] += bytes) == 0) clients_.erase(who);
  }
  // Above the limit, only a client that has less than its share of it may write, up to half as much again.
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
