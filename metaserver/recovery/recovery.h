// Recovery: makes the replicas of one chunk equal again under a higher version.
#pragma once

#include <memory>
#include <set>
#include <unordered_map>
#include <vector>

#include "common/proto/control.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/db/options.h"
#include "metaserver/placement/judge.h"
#include "metaserver/placement/replica_list.h"
#include "metaserver/recovery/converter.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/turnstile.h"

namespace shoal::meta {

class Leases;

// The parameters of one recovery.
struct RecoveryRequest {
  ChunkId chunk;
  // The chunk version that the caller saw. If the record already has a higher one, the recovery is normally skipped.
  uint32_t version = 0;
  InstanceId bad;             // a replica to exclude, found bad at a version up to `version`; or none
  bool damaged = false;       // only some blocks of `bad` are damaged, so keep it and repair it
  bool absent = false;        // `bad` is only missing or outdated, and may be good if its disk returns
  uint32_t extra_server = 0;  // the server of `extra`, a newly made replica to add to the chunk
  InstanceId extra;
  // A good replica to remove, provided that the chunk still has the wanted number of replicas afterwards. If the
  // chunk has no data and gets new, empty replicas, they avoid this replica's server.
  InstanceId surplus;
  bool for_write = true;  // fail unless enough servers for a write (min-copies) may be alive
  bool no_space = false;  // exclude the replicas on full disks, provided that min-copies others remain
  ServerId last;  // Move this server to the end of the write chain, because the writing client can't reach it directly.
  // The writing client crashed, and none of its uncommitted first writes was acknowledged. So if no replica has any
  // data, that client has lost nothing.
  bool interrupted = false;
  InstanceId recall;  // a replica removed from the chunk but not deleted yet; rejoins if up to date
  // Let outdated and removed replicas take part, even though the latest writes may then be lost (see JudgeCopies).
  bool accept_old = false;
  // Batch the requests to chunkservers with those of other chunks, until somebody waits for this chunk.
  bool batched = false;
};

// Returns the request to recover a replica that may have lost writes, as reported by its server. The request has no
// effect if the chunk has been recovered since, or does not list the replica.
RecoveryRequest RecoveryOfInDoubt(const pb::ReplicaReport& replica);

// Makes a chunk's replicas equal under a new version. A recovery durably records the next version, and stops writes on
// all replicas. JudgeCopies then chooses the source replica and those to exclude. The others copy the blocks in which
// they differ from the source, and store the new version. The new record is durable when Recover returns.
//
// A replica is also excluded if the request names it as `bad`, if it has no room for the copied blocks, or, with
// `no_space`, if its disk is full and min-copies others remain. The last good replica is never excluded. The recovery
// waits for a server that neither answers nor is dead. If no replica can take the new version, the chunk keeps its old
// one.
//
// If fewer than min-copies replicas get the new version, those on dead servers stay in the record, marked as lagging.
// Otherwise one more disk failure would lose data that they still have.
//
// Excluded replicas are retired: removed from the chunk, but not deleted yet (retired.h). They can still supply blocks
// that have the expected checksums. One named by `recall` takes part like a lagging replica, if its checksums are
// verified or its server has no reason to doubt it.
//
// A replica with some damaged blocks stays, and is repaired from the source or the other replicas. It is the source
// only if no replica is intact, and is then first repaired from the others, excluded ones included. If a block is good
// nowhere, the recovery fails while an absent server may still bring it back. Otherwise it goes on, and the block stays
// unreadable (KnownDamage::lost_blocks).
//
// If a power cut has taken the unsynced end of the chunk's file, the recovery shortens the file (unsynced_end.h).
//
// A recovery for writing turns an erasure-coded chunk back into replicas; any other leaves such a chunk alone.
//
// Only one recovery runs per chunk; a second caller waits for it. Errors include kNotFound (no such chunk),
// kNotEnoughServers, kUnavailable (no usable replica is live) and kNotReady (a replica's server did not answer in
// time). Namespace thread; owner: ChunkService.
class Recovery : ChunkContext {
 public:
  Recovery(const ChunkContext& context, Leases& leases, Converter& converter)
      : ChunkContext(context), leases_(leases), converter_(converter) {}
  // Runs a recovery. With `request.no_space`, sets `*cramped` if replicas on full disks had to be kept.
  Task<Status> Recover(RecoveryRequest request, bool* cramped = nullptr);
  // Converts a chunk between replicas and erasure-coded parts (converter.h). After an error, the chunk keeps its old
  // form. Errors include:
  // - kBusy: the chunk may be being written, is being recovered, or has changed since the caller read it.
  // - kCancelled: Recover was called for the chunk.
  // - kNoData: it has less than kMinCodedBytes of data, although its record did not say so.
  // - kUnavailable, kCorrupt: it needs a repair first.
  // - kNoSpace: there is no room for the new form.
  // - kNotReady: another try may succeed.
  Task<Status> Convert(Conversion conversion);
  // Call inside an operation that needs the chunk as replicas. If the chunk is erasure-coded, or being converted, has a
  // recovery turn it into replicas or cancel the conversion, and then restarts the operation.
  Status NeedReplicas(View& view, ChunkId chunk, const pb::ChunkRecord& record);
  // Returns whether the chunk's replicas are getting a new version right now, so that reads must wait.
  bool Raising(ChunkId chunk) const;
  bool Running(ChunkId chunk) const { return running_.contains(chunk); }
  // Returns whether the chunk's last recovery failed within the past five seconds. Readers then need not start another.
  bool FailedLately(ChunkId chunk) const;
  // Returns, and forgets, a replica that a recovery wants copied off its server, because that server's disk is failed
  // or full or others can't use the server. Returns none if there is no such replica.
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
    std::vector<uint32_t> batched_to;  // the servers that get this recovery's batched requests
    std::optional<Converter::Control> conversion;
    Status status;
  };
  enum class Outcome { kNone, kFrozen, kDead, kBad, kStuck };
  struct Member {
    pb::ReplicaRecord replica;
    Outcome outcome = Outcome::kNone;
    pb::FreezeReplicaResponse frozen;
    Holds holds = Holds::kAll;  // what the answer and the chunk's record show together, if the replica exists
    bool raised = false;
    bool left_out = false;
    bool retired = false;  // the replica was removed from the chunk; it rejoins only if it gets the new version
    bool newer = false;    // the replica has writes that the metadata, restored from a backup, lacks
    Error error;
    // Returns whether the replica missed a recovery, but has the same checksums as the replicas that took part.
    bool verified() const { return Lags(replica) && replica.digest() && frozen.digest() == replica.digest(); }
  };
  struct Plan {
    bool done = false;
    bool thaw = false;
    bool accept_old = false;
    InstanceId bad;          // a replica to exclude without contacting its server
    pb::ChunkRecord record;  // the chunk's record, with this recovery's pending version
    uint32_t new_version = 0;
    uint64_t lease = 0;
    uint64_t lease_before = 0;  // the record's fencing token before this recovery
    uint64_t order = 0;
    std::vector<Member> members;
    bool untouched = false;          // no replica can have a version above the record's yet
    bool accept_lost = false;        // give up on blocks that are good nowhere; no other replica is left to ask
    std::vector<uint32_t> lost;      // blocks that are good on no replica
    std::optional<uint32_t> blocks;  // how many blocks of the source replica have data, if reported
    uint64_t digest = 0;             // digest of the source replica's checksum table, if reported
    uint32_t restored_version = 0;   // the source replica's version, if it predates a metadata restore
    InstanceId outdated;             // a removed replica that was to rejoin, but may be an old copy
    bool doubtful = false;           // unsynced writes may have been lost
    bool from_suspect = false;       // the source replica may be an old copy
    bool trusting = false;           // take blocks that nobody else has from replicas whose server was killed
    bool fresh = false;              // as in ChunkTerms
    bool resumes = false;            // an earlier attempt has failed, and may have ended the source's doubt
    // Whether to ask the source where its zeros begin, since they may stand for lost writes, and its answer.
    bool seeks_end = false;
    std::optional<uint32_t> nonzero_end;
    CopyVerdict::Mismatch mismatch = CopyVerdict::Mismatch::kAccept;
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
  void NoteDoubt(ChunkId chunk, const pb::ChunkRecord& record);
  Status JudgeUnraised(const RecoveryRequest& request, const Member& source, Plan* plan) const;
  Task<Result<Member*>> RaiseSource(Plan* plan, const RecoveryRequest* request, Member* source);
  void AskForRescue(ChunkId chunk, const Member& source);
  Task<Result<Member*>> RaiseHeir(Plan* plan, const RecoveryRequest* request, Member* source);
  Task<void> RaiseOne(Plan* plan, ChunkId chunk, Member* member, const Member* source);
  Task<void> CopyTo(const Plan* plan, ChunkId chunk, Member* member, const Member* source);
  void ChooseTrust(ChunkId chunk, const Member& source, bool away, Plan* plan) const;
  // Lists in `request` the other replicas that may supply blocks which both `member` and `source` lack, most reliable
  // first.
  void FillOthers(const Plan& plan, const Member& member, const Member* source, pb::SetVersionRequest* request) const;
  bool IsRoutine(const RecoveryRequest& request, const Plan& plan) const;
  void NoteRaise(ChunkId chunk, const Plan& plan) const;
  void NoteOldSource(ChunkId chunk, InodeId file, const Member& source) const;
  void NoteLost(ChunkId chunk, const Plan& plan);
  // Records the event that a power cut has taken unsynced writes. `what` follows the name of the file.
  Task<void> NotePowerCut(ChunkId chunk, InodeId file, std::string what);

  // Defined in recovery_freeze.cc.
  Task<void> FreezeAll(Plan* plan, const RecoveryRequest* request);
  void HearFrozen(uint32_t server, const pb::FreezeReplicaResponse& frozen) const;
  void JudgeAge(const pb::ChunkRecord& record, Member* member) const;
  Task<void> FreezeOne(const Plan* plan, ChunkId chunk, Member* member);
  Task<void> AwaitVerdicts(const Plan* plan);

  // Defined in recovery_verdict.cc.
  Result<bool> IsFresh(View& view, ChunkId chunk, const pb::ChunkRecord& record) const;
  Copy::Presence PresenceOf(const Plan& plan, const Member& member) const;
  Copy Describe(const Plan& plan, const Member& member) const;
  // Decides which replicas stay, and marks the others as `left_out`. Fails if the recovery can't proceed now.
  Result<CopyVerdict> ChooseMembers(ChunkId chunk, Plan* plan) const;

  // Defined in recovery_retired.cc.
  std::vector<Member> RetiredMembers(const RecoveryRequest& request, const pb::ChunkRecord& record) const;
  static void SiftRetired(Plan* plan);
  void FillRetired(const Plan& plan, pb::SetVersionRequest* request) const;
  static void LeaveOutRivals(Plan* plan);

  // Defined in recovery_commit.cc.
  void LeaveOutFull(const RecoveryRequest& request, Plan* plan);
  void LeaveOutSurplus(const RecoveryRequest& request, Plan* plan) const;
  static void NoteMissed(const Plan& plan, pb::ReplicaRecord* absentee);
  void ReviseRetired(const Plan& plan, pb::ChunkRecord* record) const;
  void KeepLagging(const Plan& plan, std::vector<pb::ReplicaRecord>* replicas) const;
  Status Commit(View& view, const RecoveryRequest& request, const Plan& plan);
  Status CommitLostEnd(View& view, ChunkId chunk, const Plan& plan);
  Task<void> TellLostEnd(ChunkId chunk, InodeId file, std::string what);
  bool HasSilentWriter(const pb::ChunkRecord& record) const;
  bool ForgetLapsed(pb::ChunkRecord* record);
  Status PlaceAnew(View& view, const Plan& plan, uint32_t copies, InstanceId leaves,
                   std::vector<pb::ReplicaRecord>* replicas);

  Leases& leases_;
  Converter& converter_;
  // Limits how many batched recoveries continue per iteration of the event loop, since thousands may finish a step
  // together.
  Turnstile turnstile_{background_};

  std::unordered_map<ChunkId, std::shared_ptr<Run>> running_;
  std::map<ChunkId, InstanceId> stranded_;
  // Chunks whose last recovery failed because some blocks were good on no fully trusted replica.
  std::set<ChunkId> missing_blocks_;
  std::unordered_map<ChunkId, SteadyTime> failed_;  // when each recent failed recovery ended
};

}  // namespace shoal::meta
