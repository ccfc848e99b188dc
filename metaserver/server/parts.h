// The components of a serving metaserver, and the dependencies that they are given.
#pragma once

#include <functional>
#include <memory>

#include "metaserver/backup/backups.h"
#include "metaserver/db/database.h"
#include "metaserver/db/metadata_scrubber.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/top.h"
#include "metaserver/namespace/reaper.h"
#include "metaserver/ops/namespace.h"
#include "metaserver/server/component_list.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/leases.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/sessions/sessions.h"
#include "metaserver/txn/chunk_hooks.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/ids.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {

class Admission;
class AreaService;
class BackupOps;
class CheckOps;
class ClientOps;
class EventsOps;
class FeedService;
class LockOps;
class SessionOps;
struct Parts;

// Creates the component that manages chunks. It may use only the members of Parts declared before Parts::chunks.
using MakeChunks = std::function<std::unique_ptr<ChunkHooks>(Parts&)>;
std::unique_ptr<ChunkHooks> MakeChunkService(Parts& parts);

// The dependencies that have their own threads or come from outside. They exist before Core creates the other
// components (Parts), and are stopped after those.
struct Foundation {
  const Environment& env;
  Dispatcher& dispatcher;
  Primacy* primacy;  // null: there are no standbys
  Database& database;
  Journal& journal;
  Store& store;
  Commit& commit;
  WorkQueue& admin_pool;  // a thread for long-running jobs
};

// All components of a serving metaserver, in the order in which they are created and started; they are stopped and
// destroyed in reverse. The exceptions are `backups` and `scrubber`, which Core starts last and stops first. Each
// depends only on those declared before it (parts.cc). Only this folder uses the whole struct. Owner: Core.
struct Parts : Foundation {
  Parts(const Foundation& foundation, const MakeChunks& make_chunks);

  FileSystem file_system;
  TaskGroup tasks;  // background coroutines; the Driver waits for them to end
  BusyTable busy;
  SessionTable session_table;
  Applier applier;

  ComponentList list;  // owns the components referenced below
  IdAllocator& ids;
  Driver& driver;
  const CoreContext context;
  Component& root_reader;
  Top& top;
  EventsOps& events_ops;
  Sessions& sessions;
  HandIn& hand_in;
  Leases& leases;
  Mode& mode;
  ClientKeys& client_keys;
  Admission& admission;
  LockOps& locks;
  ClientOps& client_ops;
  Backups& backups;
  BackupOps& backup_ops;
  CheckOps& check_ops;
  MetadataScrubber& scrubber;  // with standbys, this refers to the scrubber of the standby::Node
  ChunkHooks& chunks;
  Reaper& reaper;
  Namespace& names;
  AreaService& areas;
  FeedService& feeds;
  SessionOps& session_ops;
};

}  // namespace shoal::meta
