// Handles CHANGE_SERVER, with which operators drain, relabel or remove a chunkserver, or put it in maintenance.
#pragma once

#include "common/proto/servers.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Repairer;

// Copies the operator's settings for a server (drain, maintenance, labels) from `record` to `entry`. A rack or storage
// class set by the operator overrides the server's own.
void TakeMarks(const pb::ServerRecord& record, ServerEntry* entry);
// Returns the server with that name or number. Fails with kNotFound, listing known names, or with kInvalidArgument if
// several live servers have the name.
Result<ServerEntry*> FindServer(Chunkservers& servers, const std::string& name);

// Counts the chunks that may still need a retired replica or part on `server` (one that has left the chunk's record but
// is not deleted yet): chunks that have lost blocks or can't be recovered. With `keep_second`, also counts chunks that
// lack copies and would not survive one more failure, although all their servers are live. Fails on database errors.
Task<Result<uint64_t>> CountNeededRetired(Driver& driver, Store& store, const Chunkservers& servers,
                                          const KnownDamage& damage, ServerId server, bool keep_second = false);

// Carries out operators' changes to chunkservers. Each change is made durable before it takes effect and is answered.
// Namespace thread; owner: ChunkService.
class ServerAdmin : ChunkContext {
 public:
  ServerAdmin(const ChunkContext& context, Repairer& repairer) : ChunkContext(context), repairer_(repairer) {}
  void Register();
  // Resumes the cleanup after removed servers: deleting their records, and copying their chunks elsewhere.
  void Start();

 private:
  using Edit = std::function<void(pb::ServerRecord*)>;
  // Counts of the chunks on a server, which decide whether it may be removed.
  struct Needs {
    uint64_t replicas = 0, lost = 0, few = 0;
    uint64_t parts = 0;    // how many of `replicas` are erasure-coded parts
    uint64_t doubted = 0;  // chunks whose other copies may all be outdated
    uint64_t needed = 0;   // chunks with no other copy that is sure to be good and is not being drained
  };
  Task<Result<TxnId>> Change(CallInfo info, const pb::ChangeServerRequest& request, pb::ChangeServerResponse& response);
  Task<Status> Apply(const CallInfo* info, const pb::ChangeServerRequest* request, ServerId server,
                     pb::ChangeServerResponse* response);
  Task<Status> CheckDisk(ServerId server, std::string disk) const;
  Task<Status> Record(ServerId server, Edit edit);
  Task<Status> Remove(const CallInfo* info, ServerId server, bool force, pb::ChangeServerResponse* response);
  Task<Result<Needs>> CountNeeds(ServerId server);
  Task<void> CleanUp(ServerId server);
  void FillNotes(const ServerEntry& entry, pb::ServerNotes* out) const;

  Repairer& repairer_;
};

}  // namespace shoal::meta
