// Core: all components of a metaserver except the network.
#pragma once

#include <memory>

#include "metaserver/db/db_writer.h"
#include "metaserver/server/parts.h"

namespace shoal::meta {

// Opens the metadata and starts the components that work on it. Tests can run operations through parts().driver without
// a network. `loop` must be running, and the constructor's arguments must outlive this object. Call Start and Stop once
// each, from outside the event loop.
class Core {
 public:
  Core(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Dispatcher& dispatcher);
  ~Core();
  Core(const Core&) = delete;
  Core& operator=(const Core&) = delete;

  // Opens the metadata and starts the components; see Database::Open for typical errors. With standbys, pass `primacy`:
  // the Core then uses its database, and serves for that one term as primary.
  Status Start(const MakeChunks& make_chunks, Primacy* primacy = nullptr);
  // Ends all work, and writes and syncs the pending changes.
  void Stop();

  // Returns the components. Valid only between Start and Stop.
  Parts& parts() { return *parts_; }

 private:
  Status OpenDatabase();
  void MakeCommit();
  Task<Status> StartParts();
  void NoteStart();

  const Environment env_;
  Dispatcher& dispatcher_;
  Primacy* primacy_ = nullptr;
  std::unique_ptr<Database> own_database_;  // this and `writer_` are set only without standbys
  std::unique_ptr<DbWriter> writer_;
  Database* database_ = nullptr;
  std::unique_ptr<Journal> journal_;
  std::unique_ptr<Store> store_;
  std::unique_ptr<Commit> commit_;
  std::unique_ptr<WorkQueue> admin_pool_;
  std::unique_ptr<Parts> parts_;
};

}  // namespace shoal::meta
