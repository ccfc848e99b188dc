// Core: all parts of a metaserver but the network.
#pragma once

#include <memory>

#include "metaserver/db/db_writer.h"
#include "metaserver/server/parts.h"

namespace shoal::meta {

// Opens the metadata and starts everything that works on it. Owner: MetaServer, or a test, which can run operations
// with parts().driver without a network. `loop` must run; Start and Stop are called once each, from a plain thread.
// What is given to the constructor outlives it.
class Core {
 public:
  Core(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Dispatcher& dispatcher);
  ~Core();
  Core(const Core&) = delete;
  Core& operator=(const Core&) = delete;

  // See Database::Open for its errors. With a primacy it works on the database of that, and for its term.
  Status Start(const MakeChunks& make_chunks, Primacy* primacy = nullptr);
  // Ends all work, writes and syncs everything.
  void Stop();

  // Between Start and Stop.
  Parts& parts() { return *parts_; }

 private:
  Status OpenDatabase();
  void MakeCommit();
  Task<Status> StartParts();
  void NoteStart();

  const Environment env_;
  Dispatcher& dispatcher_;
  Primacy* primacy_ = nullptr;
  std::unique_ptr<Database> own_database_;  // these two: without standbys
  std::unique_ptr<DbWriter> writer_;
  Database* database_ = nullptr;
  std::unique_ptr<Journal> journal_;
  std::unique_ptr<Store> store_;
  std::unique_ptr<Commit> commit_;
  std::unique_ptr<WorkQueue> admin_pool_;
  std::unique_ptr<Parts> parts_;
};

}  // namespace shoal::meta
