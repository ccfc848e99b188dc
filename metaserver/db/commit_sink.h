// CommitSink: where the groups of a Commit go.
#pragma once

#include <functional>

#include "common/base/ids.h"
#include "common/base/result.h"

namespace leveldb {
class WriteBatch;
}

namespace shoal::meta {

// LevelDB (db_writer.h), or the logs of all members in sync and then LevelDB (standby/primacy.h). Lives on the loop,
// where all functions are called.
class CommitSink {
 public:
  // Called on the loop, perhaps inside a call of the sink. Plain values.
  struct Listener {
    std::function<void(TxnId)> logged;         // all up to it is in LevelDB, and survives the process
    std::function<void(TxnId)> durable;        // and a power cut
    std::function<void(const Error&)> failed;  // nothing more will be written
  };

  virtual ~CommitSink() = default;
  virtual void Start(Listener listener) = 0;
  // The batches up to `last`. `group` is empty again before the listener is called.
  virtual void Write(TxnId last, leveldb::WriteBatch& group) = 0;
  // Somebody waits until what is logged is durable. It becomes so by itself, too, in time.
  virtual void Sync() = 0;
  // What is not written yet need not be.
  virtual void Abandon() = 0;
  // Finishes what it can. The listener is not called after it has returned.
  virtual void Stop() = 0;
};

}  // namespace shoal::meta
