// Recovery: makes the replicas of one chunk equal again under a higher version.
#pragma once

#include <memory>
#include <set>
#include <unordered_map>
#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/converter.h"
#include "metaserver/recovery/roll_call.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/turnstile.h"

namespace shoal::meta {

// What is asked of a recovery. A plain value.
struct RecoveryRequest {
  ChunkId chunk;
  uint32_t version = 0;       // what the asker saw: when the record has a higher one by now, all is done
  InstanceId bad;             // a replica to be left out (found bad while the record had at most `version`), or none
  bool damaged = false;       // `bad` is so in places only: it stays, and is healed
  bool absent = false;        // `bad` is only out of reach: it may be right when its disk returns
  uint32_t extra_server = 0;  // a fresh copy to be taken in
  InstanceId extra;
  InstanceId surplus;        // a good replica that may go: it does if the others, all level, are as many as wanted
  bool for_write = true;     // needs min-copies servers
  bool no_space = false;     // members whose disks are full are left out, while min-copies stay
  ServerId last;             // becomes the end of the chain: the writer can't reach it as its head
  bool interrupted = false;  // its writer crashed, and had no answer to an uncommitted write: so it can miss none
  InstanceId recall;         // a retired replica that rejoins if it is current
  bool accept_old = false;   // outdated and retired replicas take part as suspect ones; see CallRoll
  bool batched = false;      // its orders go in batches, until somebody waits for the chunk
};

// Of a replica that its server reports as in doubt. Nothing happens when it was recovered since, or no
// record has it.
RecoveryRequest RecoveryOfInDoubt(const pb::ReplicaReport& replica);

// Raises versions: a durable intent in the chunk record, freeze of all members, CallRoll says which is the source and
// which are left out, the others are levelled and raised, the record is committed and durable when Recover returns.
// Beyond that a member is left out when `bad` names it, when it has no room to be levelled, or when it is full, that is
// asked about, and min-copies others stay; never the last good one. A member whose server neither answers nor is dead
// is waited for. When nobody can be raised, nothing has changed.
//
// Where fewer than min-copies are raised, members whose servers are dead stay in the record, and lag: else a fault of
// the last disk would lose what they still have.
//
// Members that are left out are retired (retired.h). Retired replicas give blocks that have the expected checksums. One
// that is recalled takes part like a member that lags, if it is verified or its server has no doubt of it.
//
// Members that are damaged in places stay: they are levelled, with blocks of the source or of each other. One of them
// is the source only where no member is whole; it is healed by the others first, those that are left out included. If a
// block is good on none of them, the recovery goes on when no server is away that may have it and come back (the block
// stays unreadable, KnownDamage::lost_blocks), else it fails and all replicas stay as they are.
//
// A coded chunk is thawed by a recovery for writing, and left alone by any other.
//
// One recovery per chunk at a time; who comes second waits for the first. Namespace thread; owner: ChunkService.
// Errors: kNotFound (no such chunk), kNotEnoughServers, kUnavailable (no live replica), kNotReady (a member could not
// be asked in time).
class Recovery : ChunkContext {
 public:
  Recovery(const ChunkContext& context, Converter& converter) : ChunkContext(context), converter_(converter) {}
  // `cramped`, with `no_space`: is set when full members had to stay.
  Task<Status> Recover(RecoveryRequest request, bool* cramped = nullptr);
  // Changes a chunk's form (converter.h); any Recover of the chunk cancels that. After an error the old form counts.
  // kBusy: the chunk may be written, is being recovered, or is not as the asker saw it. kCancelled: a Recover came.
  // kNoData: it has less than kMinCodedBytes, though its record did not say so. kNotSupported: a replica is on an older
  // server. kUnavailable, kCorrupt: it needs a repair first. kNoSpace; kNotReady: another try may succeed.
  Task<Status> Convert(Conversion conversion);
  // Part of an operation that can't do with parts: thaws the chunk, or cancels its coding.
  Status NeedReplicas(View& view, ChunkId chunk, const pb::ChunkRecord& record);
  // Replicas are being raised just now: wait before reading them.
  bool Raising(ChunkId chunk) const;
  bool Running(ChunkId chunk) const { return running_.contains(chunk); }
  // The last one failed moments ago: who only wants to read need not try again.
  bool FailedLately(ChunkId chunk) const;
  // The source that the last one could neither raise nor replace, and which needs a copy. Told once.
  InstanceId TakeStranded(ChunkId chunk);
  void ServersChanged() { failed_.clear(); }
  Task<Status> WaitFor(ChunkId chunk);

 private:
  struct Run {
    explicit Run(EventLoop& loop) : done(loop) {}
    WaitList done;
    bool raising = false;
    bool cramped = false;
    bool batched = false;
    std::vector<uint32_t> batched_to;  // servers
    std::optional<Converter::Control> conversion;
    Status status;
  };
  enum class Outcome { kNone, kFrozen, kDead, kBad, kStuck };
  struct Member {
    pb::ReplicaRecord replica;
    Outcome outcome = Outcome::kNone;
    pb::FreezeReplicaResponse frozen;
    bool raised = false;
    bool left_out = false;
    bool retired = false;  // it is no member unless it is raised
    bool newer = false;    // see MemberFacts
    Error error;
    // It has missed recoveries, but is equal to the replicas that they raised.
    bool verified() const { return Lags(replica) && replica.digest() && frozen.digest() == replica.digest(); }
    // In doubt, but its system went on: it has what it had, unless its disk lost power alone.
    bool killed() const { return frozen.in_doubt() && !frozen.rebooted() && !frozen.suspect(); }
  };
  struct Plan {
    bool done = false;
    bool thaw = false;
    bool accept_old = false;
    InstanceId bad;          // is left out without being asked
    pb::ChunkRecord record;  // as the intent left it
    uint32_t new_version = 0;
    uint64_t lease = 0;
    uint64_t lease_before = 0;  // the record's
    uint64_t order = 0;
    std::vector<Member> members;
    bool untouched = false;          // no replica can have a version above the record's
    bool accept_lost = false;        // blocks that are good nowhere are given up: nobody is left to ask
    std::vector<uint32_t> lost;      // blocks that are good on no member
    std::optional<uint32_t> blocks;  // that have data in the source, if it told
    uint64_t digest = 0;             // of the source's checksum table, if it told
    uint32_t restored_version = 0;   // the source's, if it is from before a restore
    InstanceId outdated;             // the recalled replica, if it may be old
    bool doubtful = false;           // what was not synced may be lost
    bool await_others = false;       // see RollCall
    bool refuse_torn = false;        // likewise
    bool from_suspect = false;       // the source was
    bool trusting = false;           // blocks that nobody else has are taken from replicas whose process was killed
    SteadyTime deadline;
    Run* run = nullptr;
  };

  Task<Status> RunAll(RecoveryRequest request, std::shared_ptr<Run> run);
  Task<Status> Attempt(const RecoveryRequest* request, Run* run);
  Task<Status> Carry(Plan* plan, const RecoveryRequest* request);
  Status Intent(View& view, const RecoveryRequest& request, Plan* plan);
  Status Withdraw(View& view, ChunkId chunk, const Plan& plan);
  void NoteEnd(ChunkId chunk, bool failed);
  void Hurry(Run& run);
  Task<Status> RaiseAll(Plan* plan, const RecoveryRequest* request);
  void NoteDoubt(ChunkId chunk);
  Status JudgeUnraised(const RecoveryRequest& request, const Member& source, Plan* plan) const;
  Task<Result<Member*>> RaiseSource(Plan* plan, const RecoveryRequest* request, Member* source);
  void AskForRescue(ChunkId chunk, const Member& source);
  Task<Result<Member*>> RaiseHeir(Plan* plan, const RecoveryRequest* request, Member* source);
  Task<void> RaiseOne(Plan* plan, ChunkId chunk, Member* member, const Member* source);
  Task<void> CopyTo(const Plan* plan, ChunkId chunk, Member* member, const Member* source);
  // Who else may have good blocks where this member or its source has none.
  void ChooseTrust(ChunkId chunk, const Member& source, bool away, Plan* plan) const;
  void FillOthers(const Plan& plan, const Member& member, const Member* source, pb::SetVersionRequest* request) const;
  bool IsRoutine(const RecoveryRequest& request, const Plan& plan) const;
  void NoteRaise(ChunkId chunk, const Plan& plan) const;
  void NoteOldSource(ChunkId chunk, InodeId file, const Member& source) const;
  void NoteLost(ChunkId chunk, const Plan& plan);

  // recovery_freeze.cc
  Task<void> FreezeAll(Plan* plan, const RecoveryRequest* request);
  void HearFrozen(uint32_t server, const pb::FreezeReplicaResponse& frozen) const;
  void JudgeAge(const pb::ChunkRecord& record, Member* member) const;
  Task<void> FreezeOne(const Plan* plan, ChunkId chunk, Member* member);
  Task<void> AwaitVerdicts(const Plan* plan);
  MemberFacts FactsOf(const Plan& plan, const Member& member) const;
  // Marks who is left out. An error: nothing can be raised now.
  Result<RollCall> ChooseMembers(ChunkId chunk, Plan* plan) const;

  // recovery_retired.cc
  std::vector<Member> RetiredMembers(const RecoveryRequest& request, const pb::ChunkRecord& record) const;
  static void SiftRetired(Plan* plan);
  void FillRetired(const Plan& plan, pb::SetVersionRequest* request) const;
  static void LeaveOutRivals(Plan* plan);

  // recovery_commit.cc
  void LeaveOutFull(const RecoveryRequest& request, Plan* plan);
  void LeaveOutSurplus(const RecoveryRequest& request, Plan* plan) const;
  static void NoteMissed(const Plan& plan, pb::ReplicaRecord* absentee);
  void ReviseRetired(const Plan& plan, pb::ChunkRecord* record) const;
  void KeepLagging(const Plan& plan, std::vector<pb::ReplicaRecord>* replicas) const;
  Status Commit(View& view, const RecoveryRequest& request, const Plan& plan);
  bool HasSilentWriter(const pb::ChunkRecord& record) const;
  bool ForgetLapsed(pb::ChunkRecord* record);
  Status PlaceAnew(View& view, const Plan& plan, uint32_t copies, std::vector<pb::ReplicaRecord>* replicas);

  Converter& converter_;
  Turnstile turnstile_{background_};  // after each step of those that are batched: thousands may end together

  std::unordered_map<ChunkId, std::shared_ptr<Run>> running_;
  std::map<ChunkId, InstanceId> stranded_;
  std::set<ChunkId> missing_blocks_;  // the last recovery found blocks of them that are good on no replica that is sure
  std::unordered_map<ChunkId, SteadyTime> failed_;  // when, of those that failed lately
};

}  // namespace shoal::meta
