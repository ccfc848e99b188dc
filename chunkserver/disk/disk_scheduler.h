// DiskScheduler: whose job a disk does next.
#pragma once

#include <array>
#include <deque>
#include <memory>
#include <optional>

#include "chunkserver/disk/disk_job.h"

namespace shoal {

// The disk's time is shared equally among keys, then among a key's machines, then among a machine's clients. Each
// client has a list, which is served in order, and the next job comes from the client that has used the least time. A
// client that is alone is served in plain order of arrival, at full depth.
//  - An idle client saves up no credit.
//  - A client that is behind, and usually sends its next request at once, has its slot kept for a moment.
//  - Syncs have slots of their own, but begin only in their client's turn.
//  - A background job uses nobody's time, and waits for as many jobs as were waiting when it came.
// A job goes through Enter, Add, Next and End. Owner: the DiskQueue, whose mutex guards it; no threads, clock or I/O.
class DiskScheduler {
 public:
  using Time = std::chrono::steady_clock::time_point;

  // How many reads and writes run at once, and how many syncs beside them.
  DiskScheduler(size_t depth, size_t sync_depth);
  ~DiskScheduler();

  // The job has arrived, and counts for its client's list.
  void Enter(DiskJob& job, Time now);
  // It may run from now on.
  void Add(DiskJob job, Time now);
  // A job to be started now, if there is one. To be asked until there is none, after every Add and End.
  std::optional<DiskJob> Next(Time now);
  // True: its slot is kept, so Next must be asked again at kept_until().
  bool End(const DiskJob& job, Time now);
  std::optional<Time> kept_until() const { return kept_for_ ? std::optional(kept_until_) : std::nullopt; }

  // Whether it has the most jobs here of its machine, as that has of its key, and that of all keys. Syncs do not count.
  bool HasLongestList(const Requester& requester) const;
  bool HasJobs(const Requester& requester) const;
  // Whether another client has read from the disk in the last second.
  bool OthersRead(const Requester& requester, Time now) const;

 private:
  struct Reader {
    Requester who;
    Time when{};
  };
  struct Background {
    DiskJob job;
    uint64_t due;  // a value of started_
  };

  void RunClocks(Time now);
  DiskJob Start(DiskAccount& client, bool sync, Time now);
  void Charge(DiskAccount& client, Duration time) const;
  bool IsBackgroundDue() const { return !background_.empty() && background_.front().due <= started_; }
  bool ShouldKeepSlot(const DiskAccount& client) const;
  void GiveUpSlot(Time now);

  const size_t depth_, sync_depth_;
  std::unique_ptr<DiskAccount> all_;
  std::deque<Background> background_;
  uint64_t started_ = 0;             // reads and writes of the lists
  std::array<size_t, 2> running_{};  // reads and writes, with a kept slot; syncs
  std::array<Duration, 2> clock_{};  // what one of each that had always run would have cost
  Time clocks_at_{}, forgot_at_{};
  DiskAccount* kept_for_ = nullptr;
  Time kept_since_{}, kept_until_{};
  std::array<Reader, 2> readers_{};  // the last two, the latest first
};

}  // namespace shoal
