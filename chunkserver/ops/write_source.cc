// WRITE_CHUNK with a source: the head takes the bytes from a replica of another chunk, so that copying moves nothing
// through the client.
#include <fmt/format.h>

#include "chunkserver/ops/service.h"
#include "common/base/log.h"

namespace shoal {

// Less than a client waits for a write: it asks for another source then.
constexpr Duration kSourceConnectTimeout = 300ms, kSourceTimeout = 1s;

Task<Result<Buffer>> Service::FetchSource(pb::WriteSource source, uint32_t length, Requester who) {
  if (std::shared_ptr<Replica> here = node_.store->Find(ChunkId{source.chunk()}, InstanceId{source.instance()})) {
    const Content whole{ChunkVersion{source.version()}};
    Result<ReadBlocks> blocks =
        co_await ReadBlocksOf(here, whole, source.offset(), length, true, true, DiskQueue::Priority::kClient, who);
    if (!blocks) co_return Fail(std::move(blocks).error());
    co_return std::move(blocks->data);
  }
  std::string address = source.address();
  auto connection = co_await peers_.Get(address, 0, kSourceConnectTimeout);
  if (!connection) co_return Fail(std::move(connection).error());
  pb::ReadChunkRequest read;
  read.set_chunk(source.chunk());
  read.set_version(source.version());
  read.set_instance(source.instance());
  read.set_offset(source.offset());
  read.set_length(length);
  *read.mutable_origin() = OriginOf(who);
  Payload nothing;
  auto reply =
      co_await CallTyped<pb::ReadChunkResponse>(*connection, pb::READ_CHUNK, read, std::move(nothing), kSourceTimeout);
  if (!reply) co_return Fail(std::move(reply).error());
  co_return std::move(reply->payload);
}

// Makes it a write with its payload; whether that matches the checksums is still to be seen. kNoData: the source gives
// nothing.
Task<Status> Service::TakeSource(pb::WriteChunkRequest* message, Buffer* payload, Requester who) {
  const pb::WriteSource source = message->source();
  const uint32_t length = message->segments_size() == 1 ? message->segments(0).length() : 0;
  const bool blocks = length > 0 && length <= kMaxIo && length % kBlockSize == 0 && source.offset() % kBlockSize == 0 &&
                      uint64_t{source.offset()} + length <= kChunkSize &&
                      message->segments(0).offset() % kBlockSize == 0;
  if (!blocks || message->kind() != pb::WRITE_DATA || message->number() != 0 || !payload->empty() ||
      message->checksums_size() != static_cast<int>(length / kBlockSize)) {
    co_return Fail(
        ErrorCode::kInvalidArgument,
        "a write with a source must be one segment of whole blocks, without a payload, sent to the first replica");
  }
  if (node_.head_load.Refuses(who)) {
    node_.metrics.overloaded.Add();
    co_return Fail(ErrorCode::kOverloaded, "too many writes are waiting");
  }
  node_.head_load.Add(who, length);
  Result<Buffer> fetched = co_await FetchSource(source, length, who);
  node_.head_load.Add(who, -int64_t{length});
  if (!fetched) {
    LogDebug("chunk {:016x} can't be copied from {:016x} at {}: {}", message->chunk(), source.chunk(), source.address(),
             fetched.error().message);
    co_return Fail(ErrorCode::kNoData, fetched.error().message);
  }
  if (fetched->size() != length) co_return Fail(ErrorCode::kNoData, "the source sent a different number of bytes");
  *payload = std::move(*fetched);
  message->clear_source();
  co_return Status();
}

}  // namespace shoal
