// Applier: turns the record changes of an operation into a transaction, and submits it.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "metaserver/db/commit.h"
#include "metaserver/db/store.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

class Primacy;

// Keeps something in memory in step with the records of one kind, whichever operation changes them.
class RecordWatcher {
 public:
  // Called just before `change` is submitted. Must neither run an operation nor read the store.
  virtual void Changed(const RecordChange& change) = 0;

 protected:
  ~RecordWatcher() = default;
};

// Builds and submits every write batch. It sees each change of a cached record with the old and the new value, and
// updates derived state such as totals and RecordWatchers, so operations need not. Owner: Core; namespace thread.
class Applier {
 public:
  // `primacy` is null if the cluster has no standby metaservers.
  Applier(Store& store, Commit& commit, FileSystem& file_system, const Primacy* primacy);
  ~Applier();
  void Watch(KeyKind kind, RecordWatcher* watcher) { watchers_.emplace_back(kind, watcher); }

  // Submits the changes of an operation that has succeeded, and runs its OnApplied callbacks. Requires that
  // View::ReadReplaced has loaded the changed records' old values. Returns the transaction on which the reply depends:
  // the new one, or the newest that the operation read if it changed nothing.
  TxnId Apply(View& view);
  // Adds the CommitRecord (transaction number and totals) to `batch` and submits it. Call directly only for records
  // that the store does not cache. With `patient`, the write may be delayed up to 3 ms to join later ones.
  TxnId Submit(leveldb::WriteBatch* batch, bool patient = false);

 private:
  void Follow(const RecordChange& change);

  Store& store_;
  Commit& commit_;
  FileSystem& file_system_;
  const Primacy* const primacy_;
  std::vector<std::pair<KeyKind, RecordWatcher*>> watchers_;
  std::unique_ptr<leveldb::WriteBatch> batch_;  // reused
};

}  // namespace shoal::meta
