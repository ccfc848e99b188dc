// VERIFY_CHUNK: somebody got bytes from here that did not match. Is it the replica?
#include <algorithm>

#include "chunkserver/ops/service.h"

namespace shoal {

Task<void> Service::VerifyChunk(Request request) {
  pb::VerifyChunkRequest message;
  Status ok = request.Parse(message);
  std::shared_ptr<Replica> replica;
  if (ok) ok = FindFor(request, message, false, &replica);
  if (ok && (message.offset() >= kChunkSize || message.length() > kChunkSize - message.offset())) {
    ok = Fail(ErrorCode::kInvalidArgument, "the range is outside the chunk");
  }
  if (!ok) {
    request.AnswerError(ok.error());
    co_return;
  }
  pb::VerifyChunkResponse response;
  response.set_good(true);
  const Content content{ChunkVersion{message.version()}, message.part()};
  const Requester who = RequesterOf(*request.connection());
  uint32_t at = message.offset() / kBlockSize * kBlockSize;
  uint32_t end = (message.offset() + message.length() + kBlockSize - 1) / kBlockSize * kBlockSize;
  while (at < end && response.good()) {
    uint32_t length = std::min<uint32_t>(end - at, kMaxIo);
    Result<ReadBlocks> blocks =
        co_await ReadBlocksOf(replica, content, at, length, true, false, DiskQueue::Priority::kClient, who);
    if (!blocks && (blocks.error().code == ErrorCode::kCorrupt || blocks.error().code == ErrorCode::kIo)) {
      response.set_good(false);
    } else if (!blocks) {
      request.AnswerError(blocks.error());
      co_return;
    }
    at += length;
  }
  request.Answer(response);
}

}  // namespace shoal
