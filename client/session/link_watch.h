// LinkWatch: the chunkservers that this client need not wait for.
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

// Those are the servers that the metaserver has left out, and those to which this client's own link loses packets. A
// server is probed from when it is late until a probe succeeds. Owner: Servers; lives on its loop. No errors.
class LinkWatch {
 public:
  // `unreached` hears of broken links.
  LinkWatch(EventLoop& loop, RpcContext& context, Unreached& unreached);
  ~LinkWatch();

  // A call to that server takes long, or has failed.
  void NoteLate(const std::string& address);
  // That server may be why, as a later member of a write's chain.
  void NoteInvolved(const std::string& address) { untold_.insert(address); }
  // Adds the servers of both kinds that were noted since the last call, for the metaserver to have them probed.
  void TellLate(Unreached::Addresses* late);
  // As the metaserver has just told.
  void Hear(const Unreached::Addresses& left_out, const Unreached::Addresses& not_serving);
  // Called several times a second. True: the metaserver should be asked who is left out.
  bool Tick();
  Task<void> Stop();

  bool IsLeftOut(const std::string& address) const { return left_out_.contains(address); }
  bool IsBroken(const std::string& address) const { return broken_.contains(address); }

 private:
  Unreached& unreached_;
  const std::unique_ptr<Prober> prober_;
  std::set<std::string> late_;  // since the last look
  std::set<std::string> left_out_, broken_, untold_;
  SteadyTime next_look_{};
};

}  // namespace shoal::client
