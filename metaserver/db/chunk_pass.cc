#include "metaserver/db/chunk_pass.h"

namespace shoal::meta {

Status ChunkPass::Run(FunctionRef<void(ChunkId, const pb::ChunkRecord&)> visit, size_t most) {
  RecordCursor<pb::ChunkRecord> chunk(reader_, left_);
  for (; chunk.valid() && most > 0; chunk.Next(), --most) {
    if (chunk.key().numbers() == 1) visit(ChunkId(chunk.key().number(0)), chunk.record());
    else if (parsed_) parsed_ = Unparsable(chunk.key());
  }
  TRY(chunk.read_status());
  if (parsed_) parsed_ = chunk.status();
  done_ = !chunk.valid();
  left_.first = done_ ? left_.end : chunk.key();
  return done_ ? parsed_ : Status();
}

}  // namespace shoal::meta
