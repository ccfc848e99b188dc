// DiskScheduler: chooses which client's job a disk runs next.
#pragma once

#include <array>
#include <deque>
#include <memory>
#include <optional>

#include "chunkserver/disk/disk_job.h"

namespace shoal {

// Shares a disk's time equally among access keys, then among a key's machines, then among a machine's clients. Each
// client has a FIFO queue, and the next job comes from the client that has used the least time. A lone client is served
// in arrival order and may use all slots (a slot is the right to run one job).
// - An idle client accumulates no credit.
// - If the client with the least use usually sends its next request at once, its slot is briefly reserved for it.
// - Syncs have separate slots, but start only when it is their client's turn.
// - A background job is charged to no client, and waits for as many jobs as were waiting when it arrived.
//
// Call Enter, Add, Next and End for each job, in that order. Owned by the DiskQueue, whose mutex guards it. Uses no
// threads, clock or I/O.
class DiskScheduler {
 public:
  using Time = std::chrono::steady_clock::time_point;

  // Allows `depth` reads and writes to run at once, plus `sync_depth` syncs.
  DiskScheduler(size_t depth, size_t sync_depth);
  ~DiskScheduler();

  // Counts a newly arrived job among its client's jobs. The job can't be started until it is passed to Add.
  void Enter(DiskJob& job, Time now);
  // Queues a job that has been passed to Enter and is now ready to run.
  void Add(DiskJob job, Time now);
  // Returns a job to start now, if any. After every Add and End, call this until it returns nothing.
  std::optional<DiskJob> Next(Time now);
  // Records that `job` has finished. Returns true if its slot stays reserved for the same client; the caller must then
  // call Next again at kept_until().
  bool End(const DiskJob& job, Time now);
  std::optional<Time> kept_until() const { return kept_for_ ? std::optional(kept_until_) : std::nullopt; }

  // Returns whether `requester` has the most jobs among its machine's clients, its machine the most among its key's
  // machines, and its key the most of all keys. Syncs are not counted.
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
    // This background job goes ahead of clients' jobs once the count of started jobs (started_) reaches this.
    uint64_t due;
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
  uint64_t started_ = 0;  // reads and writes started so far, not counting background jobs
  // Jobs running: [0] reads and writes (a slot reserved for a client counts as one), [1] syncs.
  std::array<size_t, 2> running_{};
  // Virtual clocks, [0] for reads and writes, [1] for syncs. A job is charged the time by which its clock advances
  // while the job runs.
  std::array<Duration, 2> clock_{};
  Time clocks_at_{}, forgot_at_{};
  DiskAccount* kept_for_ = nullptr;
  Time kept_since_{}, kept_until_{};
  std::array<Reader, 2> readers_{};  // the last two distinct clients that read, the latest first
};

}  // namespace shoal
