// WHY: what happened to a file, a chunk or a server, and because of what.
#pragma once

#include <set>

#include "common/proto/events.pb.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {

class Choices;
class Chunkservers;
class Journal;
class PolicyTable;
struct KnownDamage;

// Puts the story together from the journal, the choices of places, and the records. Namespace thread; owner:
// ChunkService.
class WhyOps {
 public:
  WhyOps(Driver& driver, Journal& journal, const uint32_t& default_copies, Chunkservers& servers,
         const KnownDamage& damage, const Choices& choices)
      : driver_(driver),
        journal_(journal),
        default_copies_(default_copies),
        servers_(servers),
        damage_(damage),
        choices_(choices) {}
  void Register();

 private:
  Task<Result<TxnId>> Why(CallInfo info, const pb::WhyRequest& request, pb::WhyResponse& response);
  Status OfServer(const std::string& server, pb::WhyResponse* response) const;
  Status OfFile(View& view, const pb::WhyRequest& request, pb::WhyResponse* response, std::set<uint64_t>* chunks) const;
  // Where it was placed, and how it is.
  void AddChunk(const PolicyTable& policies, ChunkId chunk, const pb::ChunkRecord& record,
                pb::WhyResponse* response) const;
  void AddEvents(const std::function<bool(const pb::Event&)>& about, pb::WhyResponse* response) const;

  Driver& driver_;
  Journal& journal_;
  const uint32_t& default_copies_;
  Chunkservers& servers_;
  const KnownDamage& damage_;
  const Choices& choices_;
};

}  // namespace shoal::meta
