// LossCheck: whether the servers still have what they have acknowledged.
#pragma once

#include <vector>

#include "client/read/reader.h"
#include "client/write/writer.h"

namespace shoal::client {

// They lose unstable writes when all servers of a chunk lose their power before a sync. The metaserver says with each
// answer to FSYNC and SYNC_ALL when that may have been the last time (`doubt_txn`); what was written before is read
// back and compared with its checksums.
//
// Owner: EngineImpl; lives on its loop. Errors: kIo for lost bytes, which every handle of the file reports too; kBusy
// when the file is written all the time; the metaserver's and the Reader's.
class LossCheck {
 public:
  LossCheck(Core& core, Locator& locator, Writer& writer, Reader& reader)
      : core_(core), locator_(locator), writer_(writer), reader_(reader) {}

  // To be called when all of the file is synced: what is still there needs no further check.
  // Without `report`, a loss is left for the next check to find.
  Task<Status> CheckFile(StatePtr state, TxnId doubt_txn, bool report = true);

 private:
  Task<Status> CheckChunk(StatePtr state, ChunkWriterPtr chunk, TxnId doubt_txn, bool report);
  Task<Result<bool>> AreKept(StatePtr state, uint64_t index, const std::vector<UnstableWrites::Piece>* pieces);

  Core& core_;
  Locator& locator_;
  Writer& writer_;
  Reader& reader_;
};

}  // namespace shoal::client
