// FakeKernel: Linux's page cache and size of one FUSE file, and a mount that runs the steps of file_steps.h.
#pragma once

#include <algorithm>
#include <array>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "fuse/kernel/file_steps.h"

namespace shoal::fuse {

// The file consists of cells, four to a page, and each write gives its cells a value of its own. Whatever takes several
// requests is a thread: a list of actions, between which the other threads may run.
class FakeKernel {
 public:
  // The mount leaves out the step `omitted`.
  FakeKernel(uint64_t seed, KernelTraits traits, bool mapped, std::optional<Step> omitted);

  // Does so many random events, and lets all threads end. Returns the first fault that a program could see, or "".
  std::string Run(int events);

 private:
  static constexpr uint64_t kPerPage = 4, kCells = 4 * kPerPage;
  using Cells = std::array<int, kCells>;
  using Action = std::function<bool()>;  // false: it must wait
  using Thread = std::deque<Action>;
  struct Page {
    std::array<int, kPerPage> cells{};
    bool dirty = false;
  };
  struct Pending {
    Change change;
    Extent cells;  // where the engine will put them
    int value = 0;
  };

  static uint64_t Bytes(uint64_t cells) { return cells * PageSize() / kPerPage; }
  static Extent CellsOf(Extent bytes) { return {bytes.begin / Bytes(1), std::min(bytes.end / Bytes(1), kCells)}; }
  uint64_t Below(uint64_t limit) { return random_() % limit; }
  bool Advance();
  void BeginEvent();
  std::string Check() const;

  // The kernel.
  void Read(uint64_t page);
  void Store(uint64_t cell);
  void WriteBack(uint64_t page);
  bool DropPages(Extent cells);
  void ZeroInPage(uint64_t from, uint64_t to);
  bool Send();
  bool TakeAnswer();
  // Another mount.
  void ChangeElsewhere();
  // The mount.
  void BeginChange();
  void AddSteps(Thread* thread, bool before);
  bool RunStep(Step step);
  bool Execute();

  std::mt19937_64 random_;
  KernelTraits traits_;
  std::optional<Step> omitted_;
  std::list<Thread> threads_;
  int values_ = 0;

  Cells expected_{}, stored_{};  // by what programs were told, and in the engine
  uint64_t expected_size_ = 0, stored_size_ = 0;
  std::optional<Pending> pending_;

  std::map<uint64_t, Page> pages_;
  std::set<uint64_t> reading_, writing_back_;  // pages whose request is unanswered
  uint64_t size_ = 0;
  int queued_ = 0;         // write-backs that the mount has not read
  bool size_told_ = true;  // the kernel has the true size, or a store that brings it
  bool may_zero_ = false;  // a thread that was given a smaller size has yet to run
  bool truncating_ = false;

  KernelFile file_{InodeId(7)};
};

}  // namespace shoal::fuse
