// READ_TABLE: returns the checksums of a replica's blocks. Used for copying replicas, making them equal, and checking
// clients' disk caches.
#include <cstring>

#include "chunkserver/ops/service.h"
#include "common/erasure/stripe.h"

namespace shoal {

// Reads `count` checksums starting at block `first`, or the whole table if `count` is 0.
Task<Result<std::vector<uint64_t>>> Service::ReadTableOf(std::shared_ptr<Replica> replica, Content content,
                                                         pb::ReadTableResponse& response, Requester who, uint32_t first,
                                                         uint32_t count) {
  Result<std::shared_ptr<ReplicaFile>> file = co_await OpenFor(replica, content, who);
  if (!file) co_return Fail(file.error());
  if ((*file)->in_doubt() && !content.in_doubt_too) {
    Error why{ErrorCode::kNotReady, "the replica may be outdated until a recovery"};
    node_.store->trust().ReportDoubt(replica, why);
    co_return Fail(why);
  }
  constexpr uint32_t kLargestTable = kChunkSize / kBlockSize * sizeof(uint64_t);
  OnQueue read(loop_, replica->disk.work().For(replica->chunk).By(who), [&] {
    backlog_.WaitForRoom();
    // Hold off writes, so that the table matches the write number that is reported with it.
    std::shared_lock io(replica->io);
    const auto entries = [&] { return count ? (*file)->ReadTableRange(first, count) : (*file)->ReadTable(); };
    auto table = entries();
    if (!table && table.error().code == ErrorCode::kCorrupt) {
      io.unlock();
      node_.store->trust().MarkDamaged(replica, table.error());
      bool mended = node_.store->trust().Mend(replica, **file);
      io.lock();
      if (mended) table = entries();
    }
    const Replica::Position position = replica->position();
    response.set_applied(position.applied);
    response.set_numbering(position.numbering);
    response.set_known(position.known);
    if (auto times = replica->disk.overwrites().Of(replica->name()); times.overwritten_ns())
      *response.mutable_times() = std::move(times);
    backlog_.Add(kLargestTable);
    return table;
  });
  Result<std::vector<uint64_t>> table = co_await read;
  backlog_.Take(kLargestTable);
  if (const Status ok = node_.store->trust().CheckTrusted(replica, **file); !ok) co_return Fail(ok.error());
  // A recovery may have ended the doubt before the check above, and raised the version since.
  if (const Status ok = replica->Check(ReplicaUse::kOpen, content.version); table && !ok) co_return Fail(ok.error());
  if (const Status ok = node_.lease.Check(node_.metrics); table && !ok) table = Fail(ok.error());
  if (!table) {
    if (table.error().code == ErrorCode::kCorrupt || table.error().code == ErrorCode::kIo) {
      node_.store->trust().Judge(replica, table.error());
    }
    if (table.error().code == ErrorCode::kNotReady) node_.store->trust().ReportDoubt(replica, table.error());
  }
  co_return table;
}

Task<void> Service::ReadTable(Request request) {
  pb::ReadTableRequest message;
  Status ok = request.Parse(message);
  if (ok) ok = node_.lease.Check(node_.metrics);
  if (ok && uint64_t{message.first()} + message.count() > kBlocksPerChunk)
    ok = Fail(ErrorCode::kInvalidArgument, "the range of checksums must lie inside the chunk");
  std::shared_ptr<Replica> replica;
  if (ok) ok = FindFor(request, message, true, &replica);
  if (!ok) {
    request.AnswerError(ok.error());
    co_return;
  }
  pb::ReadTableResponse response;
  const Content content{ChunkVersion{message.version()}, message.part(), message.take_in_doubt()};
  const uint32_t count = message.part() ? 0 : message.count();
  response.set_partial(count > 0);
  const Requester who = RequesterOf(*request.connection(), message.origin());
  Result<std::vector<uint64_t>> table = co_await ReadTableOf(replica, content, response, who, message.first(), count);
  if (!table) {
    request.AnswerError(table.error());
    co_return;
  }
  if (message.trim()) table->resize(TrimTable(*table).size());
  response.set_blocks(static_cast<uint32_t>(table->size()));
  Payload payload;
  if (!table->empty()) {
    payload.push_back(Buffer::Allocate(table->size() * sizeof(uint64_t)));
    std::memcpy(payload[0].mutable_data(), table->data(), payload[0].size());
  }
  request.Answer(response, std::move(payload));
}

}  // namespace shoal
