// LinkWatch: tracks the chunkservers whose replies this client should not wait for.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "common/cluster/unreached.h"
#include "common/rpc/rpc.h"

namespace shoal {
class Prober;
}

namespace shoal::client {

// Tracks two kinds of unusable chunkservers: those that the metaserver has excluded from service, and those to which
// this client's own network path loses packets. A server that answers late is probed until a probe succeeds or is
// refused. Owner: Servers; runs on its event loop.
class LinkWatch {
 public:
  // Servers that probes find unreachable, or reachable again, are reported to `unreached`.
  LinkWatch(EventLoop& loop, RpcContext& context, Unreached& unreached);
  ~LinkWatch();

  // Notes that a call to this server is slow or has failed, so that the server gets probed.
  void NoteLate(const std::string& address);
  // Notes that this server may have delayed a write that another replica forwarded to it. TellLate passes that on to
  // the metaserver.
  void NoteInvolved(const std::string& address) { untold_.insert(address); }
  // Appends to `late` the servers passed to NoteLate or NoteInvolved since the last call, so that the metaserver can
  // have them probed.
  void TellLate(Unreached::Addresses* late);
  // Stores `left_out`, the chunkservers that the metaserver has excluded from service. Stops probing the addresses in
  // `not_serving`, where the metaserver knows of no live server.
  void Hear(const Unreached::Addresses& left_out, const Unreached::Addresses& not_serving);
  // Reads the results of the network probes, and starts probing the chunkservers that were slow to answer. Call it
  // several times a second. Returns true if the caller should ask the metaserver for its list of excluded servers.
  bool Tick();
  Task<void> Stop();

  bool IsLeftOut(const std::string& address) const { return left_out_.contains(address); }
  bool IsBroken(const std::string& address) const { return broken_.contains(address); }

 private:
  Unreached& unreached_;
  const std::unique_ptr<Prober> prober_;
  std::set<std::string> late_;  // servers noted as late since Tick last started probes
  std::set<std::string> left_out_, broken_, untold_;
  SteadyTime next_look_{};
};

}  // namespace shoal::client
