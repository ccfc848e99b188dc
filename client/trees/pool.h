// Pool: threads for work that waits for servers and disks.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

namespace shoal::trees {

// Work is done in the order in which it is added, several pieces at the same time. Owner: the Copier, on whose thread
// everything here is called; work must not call it.
class Pool {
 public:
  explicit Pool(size_t most_threads) : most_threads_(most_threads) {}
  ~Pool();  // does what was added first
  Pool(const Pool&) = delete;
  Pool& operator=(const Pool&) = delete;

  // Waits while very much is to be done.
  void Add(std::function<void()> work);
  // Returns when all is done.
  void Wait();

 private:
  void Run();

  const size_t most_threads_;
  std::mutex mutex_;
  std::condition_variable more_, done_;
  std::deque<std::function<void()>> queue_;
  size_t under_way_ = 0;
  bool ends_ = false;
  std::vector<std::thread> threads_;
};

}  // namespace shoal::trees
