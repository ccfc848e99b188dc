// Applier: makes transactions of changes.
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
  // The change is about to be submitted. This must neither run an operation nor read the store.
  virtual void Changed(const RecordChange& change) = 0;

 protected:
  ~RecordWatcher() = default;
};

// Every batch is made here, and every change of a cached record passes here with the record as it was and as it will
// be. So what follows from the records (totals, what watchers keep) is no operation's business. Owner: Core; namespace
// thread.
class Applier {
 public:
  // `primacy`: null without standbys.
  Applier(Store& store, Commit& commit, FileSystem& file_system, const Primacy* primacy);
  ~Applier();
  void Watch(KeyKind kind, RecordWatcher* watcher) { watchers_.emplace_back(kind, watcher); }

  // Submits the changes of a successful attempt, after its View::ReadReplaced, and runs its effects. Returns the
  // transaction that its answer rests on.
  TxnId Apply(View& view);
  // Adds the CommitRecord and submits. For records that the store does not cache.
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
