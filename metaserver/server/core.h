// Core: all parts of a metaserver but the network.
#pragma once

#include <functional>
#include <memory>

#include "metaserver/db/commit.h"
#include "metaserver/db/database.h"
#include "metaserver/db/db_writer.h"
#include "metaserver/db/store.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/top.h"
#include "metaserver/namespace/reaper.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/ids.h"

namespace shoal::meta {

class BackupOps;
class Backups;
class ClientKeys;
class ClientOps;
class CheckOps;
class EventsOps;
class MetadataScrubber;
class Mode;
class ReaderPool;

// Opens the metadata and starts everything that works on it. Owner: MetaServer, or a test, which can run operations
// with context().driver without a network. `loop` must run; Start and Stop are called once each, from a plain thread.
// What is given to the constructor outlives it.
class Core {
 public:
  using MakeChunks = std::function<std::unique_ptr<ChunkHooks>(MetaContext&)>;

  Core(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Dispatcher& dispatcher);
  ~Core();
  Core(const Core&) = delete;
  Core& operator=(const Core&) = delete;

  // See Database::Open for its errors. With a primacy it works on the database of that, and for its term.
  Status Start(MakeChunks make_chunks, Primacy* primacy = nullptr);
  // Ends all work, writes and syncs everything.
  void Stop();

  MetaContext& context() { return context_; }

 private:
  Status OpenDatabase();
  void MakeCommit();
  Task<Status> StartParts();
  Task<void> StopParts();
  void NoteStart();

  MetaContext context_;
  std::unique_ptr<Database> own_database_;  // these two: without standbys
  std::unique_ptr<DbWriter> writer_;
  Database* database_ = nullptr;
  std::unique_ptr<Journal> journal_;
  std::unique_ptr<Top> top_;
  std::unique_ptr<EventsOps> events_;
  std::unique_ptr<Store> store_;
  std::unique_ptr<Commit> commit_;
  std::unique_ptr<IdAllocator> ids_;
  std::unique_ptr<BusyTable> busy_;
  std::unique_ptr<Driver> driver_;
  std::unique_ptr<Sessions> sessions_;
  std::unique_ptr<HandIn> hand_in_;
  std::unique_ptr<Leases> leases_;
  std::unique_ptr<LockOps> locks_;
  std::unique_ptr<ClientOps> clients_;
  std::unique_ptr<Reaper> reaper_;
  std::unique_ptr<ChunkHooks> chunks_;
  std::unique_ptr<ReaderPool> admin_pool_;  // a thread for what takes long
  std::unique_ptr<Mode> mode_;
  std::unique_ptr<ClientKeys> client_keys_;
  std::unique_ptr<BackupOps> backup_;
  std::unique_ptr<CheckOps> check_;
  std::unique_ptr<Backups> backups_;
  std::unique_ptr<MetadataScrubber> scrubber_;
};

}  // namespace shoal::meta
