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

// An observer of all changes to metadata records of one kind, used to keep in-memory state up to date.
class RecordWatcher {
 public:
  // Called just before `change` is submitted. Must neither run an operation nor read the store.
  virtual void Changed(const RecordChange& change) = 0;

 protected:
  ~RecordWatcher() = default;
};

// Builds and submits the write batch of each metadata operation. It also updates in-memory state that is derived from
// the changed records, such as the totals, and notifies the RecordWatchers, so operations need not do either. Owner:
// Core; namespace thread.
class Applier {
 public:
  // `primacy` is null if the cluster has no standby metaservers.
  Applier(Store& store, Commit& commit, FileSystem& file_system, const Primacy* primacy);
  ~Applier();
  void Watch(KeyKind kind, RecordWatcher* watcher) { watchers_.emplace_back(kind, watcher); }

  // Submits the changes of an operation that has succeeded, and runs its OnApplied callbacks. Requires that
  // View::ReadReplaced has loaded the changed records' old values. Returns the transaction that the reply must wait
  // for: the new transaction or, if the operation changed nothing, the newest transaction whose changes it read.
  TxnId Apply(View& view);
  // Adds the CommitRecord (transaction number and totals) to `batch` and submits it. This does not update the store's
  // cache, so use Apply for kinds of record that are cached. With `patient`, the write may be delayed up to 8 ms, to be
  // combined with later writes.
  TxnId Submit(leveldb::WriteBatch* batch, bool patient = false);

 private:
  void Follow(const RecordChange& change);

  Store& store_;
  Commit& commit_;
  FileSystem& file_system_;
  const Primacy* const primacy_;
  std::vector<std::pair<KeyKind, RecordWatcher*>> watchers_;
  std::unique_ptr<leveldb::WriteBatch> batch_;  // reused for each transaction, to save allocations
};

}  // namespace shoal::meta
