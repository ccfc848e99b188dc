// BuildSource: the replicas or parts that one BUILD reads, on other servers or on this one.
#pragma once

#include <map>

#include "chunkserver/ops/copy.h"
#include "common/base/work_queue.h"
#include "common/erasure/part_source.h"

namespace shoal {

// Parts go by their numbers, and replicas by their places in the extent, from 1. Lives on the service's loop.
class BuildSource : public PartSource {
 public:
  BuildSource(Service& service, Peers& peers, Node& node, WorkQueue& arithmetic, const pb::BuildRequest& request);

  // All numbers, the best first: this server's own, then the others in an order that `rotation` varies.
  std::vector<uint32_t> InOrder(uint64_t rotation) const;
  // Further reads fail with kCancelled.
  void Close() { closed_ = true; }

  Standing StandingOf(uint32_t number) const override;
  Task<Result<PartBlocks>> Read(PartRange range) override;
  Task<Result<std::vector<uint64_t>>> ReadTable(uint32_t number) override;
  void NoteWrong(PartRange range) override;
  void NoteLate(uint32_t number) override { holders_.at(number).avoided = true; }
  Task<void> Compute(size_t bytes, FunctionRef<void()> work) override;

 private:
  struct Holder {
    pb::Replica place;
    OwnSource own;
    bool avoided = false;
    bool answered = false;
    Status reached;  // once it is an error, nobody waits for that server again
  };
  template <typename Message>
  Message RequestTo(const Holder& holder) const;
  template <typename Response>
  Task<Result<Typed<Response>>> Call(Holder* holder, pb::Method method, const google::protobuf::MessageLite& request);
  std::unexpected<Error> Failed(Holder& holder, Error why);

  EventLoop& loop_;
  Peers& peers_;
  WorkQueue& arithmetic_;
  const ChunkId chunk_;
  const ChunkVersion version_;
  const bool background_;
  std::map<uint32_t, Holder> holders_;
  bool closed_ = false;
};

}  // namespace shoal
