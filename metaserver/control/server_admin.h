// What operators say of single chunkservers: CHANGE_SERVER.
#pragma once

#include "common/proto/servers.pb.h"
#include "metaserver/chunks/context.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Repairer;

// Sets the entry's marks, and the rack and class that follow from them.
void TakeMarks(const pb::ServerRecord& record, ServerEntry* entry);
// The server of that name or number; kNotFound says which there are.
Result<ServerEntry*> FindServer(Chunkservers& servers, const std::string& name);

// Chunks that can't be read whole, and of which the server has a retired piece. With `keep_second`, also those that
// have no copy to spare although all their servers run. Errors: those of the database.
Task<Result<uint64_t>> CountNeededRetired(Driver& driver, Store& store, const Chunkservers& servers,
                                          const KnownDamage& damage, ServerId server, bool keep_second = false);

// Each change is durable before it counts and is answered. Namespace thread; owner: ChunkService.
class ServerAdmin : ChunkContext {
 public:
  ServerAdmin(const ChunkContext& context, Repairer& repairer) : ChunkContext(context), repairer_(repairer) {}
  void Register();
  // What removed servers have left behind goes on being cleaned up.
  void Start();

 private:
  using Edit = std::function<void(pb::ServerRecord*)>;
  // What is counted on a server. A plain value.
  struct Needs {
    uint64_t replicas = 0, lost = 0, few = 0;
    uint64_t parts = 0;    // among the replicas
    uint64_t doubted = 0;  // chunks whose other copies may all be old
    uint64_t needed = 0;   // chunks without another copy that is sure to be good and to stay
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
