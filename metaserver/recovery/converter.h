// Converter: turns a chunk's replicas into parts, and its parts into other parts or replicas.
#pragma once

#include <memory>
#include <vector>

#include "metaserver/chunks/context.h"
#include "metaserver/recovery/builder.h"
#include "metaserver/recovery/conversion.h"

namespace shoal::meta {

// Converts a chunk between replicas and erasure-coded parts in four steps: durably reserve a new version, stop writes
// to the replicas, BUILD the new parts or replicas under that version, and switch the record to them in one durable
// batch. Until the last step the old data is complete and serves reads. Each attempt has its own version, so the
// leftovers of a failed attempt are never mistaken for current data.
//
// Only Recovery calls it, which admits one call per chunk at a time. Namespace thread; owner: ChunkService.
class Converter : ChunkContext {
 public:
  Converter(const ChunkContext& context, Builder& builder) : ChunkContext(context), builder_(builder) {}

  // State shared between a running conversion and its caller.
  struct Control {
    // To cancel the conversion, set this and call Background::Changed to wake it. It then stops waiting for the
    // chunkservers that build the new replicas or parts.
    bool cancelled = false;
    // After an error: the servers whose replicas may still refuse writes, until a recovery gives them a new version.
    std::vector<ServerId> frozen;
    InstanceId outvoted;  // a replica whose checksums differ from those of the majority, if any
  };
  // Carries out `conversion`. Recovery::Convert, its only caller, documents the errors.
  Task<Status> Convert(Conversion conversion, Control* control);
  // Turns an erasure-coded chunk back into replicas for a waiting client: as many of the wanted copies as can be
  // placed, and at least the minimum that a write needs. Errors include kNoSpace, kNotEnoughServers, kUnavailable (as
  // with too few parts) and kNotReady, which is worth another try.
  Task<Status> Thaw(ChunkId chunk);

 private:
  struct Piece {
    BuildOrder order;
    Result<pb::BuildResponse> built = Fail(ErrorCode::kCancelled);
  };
  struct Job {
    Conversion asked;
    bool urgent = false;
    pb::ChunkRecord record;  // the chunk's record just after the new version was reserved
    uint32_t version = 0;    // the chunk's version after the conversion
    pb::Coding coding;
    std::vector<Piece> pieces;
    size_t building = 0;
  };

  Task<Status> Run(std::shared_ptr<Job> job, Control* control);
  Status Intent(View& view, Job* job);
  Status CheckIdle(const View& view, const Conversion& asked, const pb::ChunkRecord& record) const;
  void StartBuilds(const std::shared_ptr<Job>& job);
  Task<void> BuildOne(std::shared_ptr<Job> job, Piece* piece);
  Status CheckBuilt(const Job& job, const Piece& piece) const;
  Status Commit(View& view, const Job& job);
  void Note(const Job& job, const std::vector<pb::ReplicaRecord>& pieces);
  Task<void> DiscardUnused(std::shared_ptr<Job> job);

  // ---- converter_freeze.cc ----
  // Stops writes on all replicas, and stores the size and digest of their checksum table in job->coding. Fails unless
  // all are sound and have the same table, and with kNoData if the chunk is too small to code.
  Task<Status> FreezeAll(Job* job, Control* control);
  Task<Result<pb::FreezeReplicaResponse>> FreezeOne(const Job* job, const pb::ReplicaRecord* replica);
  // Makes a replica that has left the chunk's record stop serving reads, and waits for that. Its data would become
  // stale once the chunk is turned back into replicas and written.
  Task<void> Retire(const Job* job, const pb::ReplicaRecord* replica);

  Builder& builder_;
};

}  // namespace shoal::meta
