// FakeKernel: a model of the pages and size that Linux caches for one FUSE file, and of a mount that keeps them correct
// with the steps in file_steps.h.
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

// Simulates random reads and writes of one file, and checks what programs would see. The file consists of cells, four
// to a page, and each write fills its cells with a unique value. An operation with several stages is a simulated
// thread: a list of actions, between which other threads may run.
class FakeKernel {
 public:
  // If `omitted` is set, the simulated mount skips that step, so that a test can show that the step is needed.
  FakeKernel(uint64_t seed, KernelTraits traits, bool mapped, std::optional<Step> omitted);

  // Starts up to `events` random operations, and runs them to their end. Returns a description of the first fault
  // found, such as wrong bytes, a wrong size or a deadlock, or "" if there is none.
  std::string Run(int events);
  // The same for a file that only grows, by direct appends here and on another mount, while readers that may be
  // preempted follow its end. Unless `watches` is set, the mount ignores WatchesEnd.
  std::string RunAppends(int events, bool watches);

 private:
  static constexpr uint64_t kPerPage = 4, kCells = 4 * kPerPage;
  using Cells = std::array<int, kCells>;
  using Action = std::function<bool()>;  // returns false if the thread is blocked and must retry the action
  using Thread = std::deque<Action>;
  struct Page {
    std::array<int, kPerPage> cells{};
    bool dirty = false;
  };
  struct Pending {
    Change change;
    Extent cells;  // the cells that will really change; for an append, those at the file's true end
    int value = 0;
  };

  static uint64_t Bytes(uint64_t cells) { return cells * PageSize() / kPerPage; }
  static Extent CellsOf(Extent bytes) { return {bytes.begin / Bytes(1), std::min(bytes.end / Bytes(1), kCells)}; }
  uint64_t Below(uint64_t limit) { return random_() % limit; }
  bool Advance();
  void BeginEvent();
  void BeginAppendEvent();
  std::string Check() const;

  // These simulate the kernel.
  void Read(uint64_t page);
  void ReadEnd();
  bool UpdateAttributes(bool* watched);
  void Store(uint64_t cell);
  void WriteBack(uint64_t page);
  bool DropPages(Extent cells);
  void ZeroInPage(uint64_t from, uint64_t to);
  bool Send();
  bool TakeAnswer();
  // These simulate another mount.
  void ChangeElsewhere();
  void AppendElsewhere();
  // These simulate the mount that is under test.
  void BeginChange();
  void BeginChange(Change::Kind kind, bool append);
  void AddSteps(Thread* thread, bool before);
  bool RunStep(Step step);
  bool Execute();

  std::mt19937_64 random_;
  KernelTraits traits_;
  std::optional<Step> omitted_;
  std::list<Thread> threads_;
  int values_ = 0;

  // The file's content as programs must see it (`expected_`), and as the file system really stores it (`stored_`).
  Cells expected_{}, stored_{};
  uint64_t expected_size_ = 0, stored_size_ = 0;
  std::optional<Pending> pending_;

  std::map<uint64_t, Page> pages_;
  std::set<uint64_t> reading_, writing_back_;  // pages with an unanswered read or writeback request
  uint64_t size_ = 0;
  int queued_ = 0;         // number of writeback requests that the mount has not yet read from the kernel
  bool size_told_ = true;  // the kernel has the file's true size, or a notification with it is on its way
  bool may_zero_ = false;  // a thread got a reply with a smaller file size, and has yet to zero the page beyond it
  bool truncating_ = false;

  bool only_appends_ = false, watches_ = false;  // see RunAppends
  bool attributes_cached_ = false;
  int watched_readers_ = 0;  // number of unfinished reads across the end that the mount knows of
  std::string misread_;      // describes a read that has returned wrong bytes

  KernelFile file_{InodeId(7)};
};

}  // namespace shoal::fuse
