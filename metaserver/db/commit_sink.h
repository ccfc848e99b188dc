// CommitSink: the destination of committed metadata changes.
#pragma once

#include <functional>

#include "common/base/ids.h"
#include "common/base/result.h"

namespace leveldb {
class WriteBatch;
}

namespace shoal::meta {

// Stores groups of metadata transactions: either directly in LevelDB (db_writer.h), or first in the logs of all in-sync
// metaservers and then in LevelDB (txn/primacy.h). All methods are called on the event loop.
class CommitSink {
 public:
  // Callbacks for the sink's progress. They run on the event loop, possibly from within a call to the sink.
  struct Listener {
    std::function<void(TxnId)> logged;   // all transactions up to this one are in LevelDB, and survive a process crash
    std::function<void(TxnId)> durable;  // all transactions up to this one survive a power cut
    std::function<void(const Error&)> failed;  // nothing more will be written
  };

  virtual ~CommitSink() = default;
  virtual void Start(Listener listener) = 0;
  // Writes `group`, which holds the transactions up to `last`. Clears `group` before it calls the listener.
  virtual void Write(TxnId last, leveldb::WriteBatch& group) = 0;
  // Requests a sync now, because somebody is waiting for durability. Without this call, logged transactions still
  // become durable eventually.
  virtual void Sync() = 0;
  // Allows the sink to discard the transactions that it has not yet written.
  virtual void Abandon() = 0;
  // Finishes the writes that it can, and stops. The listener is not called after Stop returns.
  virtual void Stop() = 0;
};

}  // namespace shoal::meta
