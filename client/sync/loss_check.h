// LossCheck: checks that the chunkservers still have the writes that they have acknowledged.
#pragma once

#include <vector>

#include "client/read/reader.h"
#include "client/write/writer.h"

namespace shoal::client {

// Chunkservers lose unsynced writes when all servers of a chunk lose power before a sync. Each answer of the metaserver
// to FSYNC and SYNC_ALL names the transaction at which that may last have happened (`doubt_txn`). This class reads back
// what was written before then, and compares it with its checksums.
//
// Owner: EngineImpl; lives on its loop. Errors: kIo for lost bytes, which every handle of the file reports too; kBusy
// when constant writes prevent the check; those of the metaserver and the Reader.
class LossCheck {
 public:
  LossCheck(Core& core, Locator& locator, Writer& writer, Reader& reader)
      : core_(core), locator_(locator), writer_(writer), reader_(reader) {}

  // Checks that the file's writes from before `doubt_txn` (the last possible power cut) have survived. Requires that
  // the whole file is synced, as writes found intact are not checked again. Without `report`, a loss is left for the
  // next check to find.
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
