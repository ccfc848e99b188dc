// Converter: turns a chunk's replicas into parts, and its parts into other parts or replicas.
#pragma once

#include <memory>
#include <vector>

#include "metaserver/chunks/context.h"
#include "metaserver/recovery/builder.h"
#include "metaserver/recovery/conversion.h"

namespace shoal::meta {

// Four steps: a durable intent that uses up a version, a freeze of the replicas, BUILD of the new form under that
// version, and one durable batch that exchanges the forms. Until then the old form is whole and serves reads. A version
// has one form, so what a failed attempt leaves behind never passes for current data.
//
// Only Recovery calls it, which admits one call per chunk at a time. Namespace thread; owner: ChunkService.
class Converter : ChunkContext {
 public:
  Converter(const ChunkContext& context, Builder& builder) : ChunkContext(context), builder_(builder) {}

  // What a conversion and its caller tell each other.
  struct Control {
    bool cancelled = false;        // set by the caller, with Background::Changed: builds are then not waited for
    std::vector<ServerId> frozen;  // after an error: the replicas on these servers need a recovery
    InstanceId outvoted;           // a replica that differs from the majority
  };
  // See Recovery::Convert.
  Task<Status> Convert(Conversion conversion, Control* control);
  // For a client that waits: as many replicas as can be placed, at least min-copies. Errors: kNoSpace,
  // kNotEnoughServers, kUnavailable (too few parts); kNotReady is worth another try.
  Task<Status> Thaw(ChunkId chunk);

 private:
  struct Piece {
    BuildOrder order;
    Result<pb::BuildResponse> built = Fail(ErrorCode::kCancelled);
  };
  struct Job {
    Conversion asked;
    bool urgent = false;
    pb::ChunkRecord record;  // as the intent left it
    uint32_t version = 0;    // the new one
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
  // Finds the table on which all replicas agree.
  Task<Status> FreezeAll(Job* job, Control* control);
  Task<Result<pb::FreezeReplicaResponse>> FreezeOne(const Job* job, const pb::ReplicaRecord* replica);
  // Returns when a replica that has left the record serves no more reads, which a thaw could make stale.
  Task<void> Retire(const Job* job, const pb::ReplicaRecord* replica);

  Builder& builder_;
};

}  // namespace shoal::meta
