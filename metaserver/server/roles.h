// Roles: switches a metaserver between running alone, being the primary, and being a standby.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "common/base/work_queue.h"
#include "metaserver/events/journal.h"
#include "metaserver/server/core.h"
#include "metaserver/server/front.h"

namespace shoal::pb {
class ChangeStandbysRequest;
}

namespace shoal::meta {
class Mirror;
namespace standby {
class Node;
}

// Starts and stops the Core (which serves requests) and the Node (which replicates the metadata). Without standbys
// there is one Core from Start to Stop. With standbys there is a Node, and a new Core each time this metaserver becomes
// primary. After Start, both are started and stopped on a dedicated thread, one at a time, while the event loop keeps
// running. Owner: MetaServer. The constructor's arguments must outlive it.
class Roles {
 public:
  Roles(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Front& front,
        std::function<void(const Error&)> fatal);
  ~Roles();

  // Sets a callback that runs, off the event loop, just before the data directory stops belonging to a group of
  // metaservers with standbys. Call before Start.
  void OnAlone(std::function<void()> callback) { on_alone_ = std::move(callback); }
  // Call Start, Leave and Stop in this order, off the event loop. Start calls `listen`, which returns the port, once
  // requests may arrive.
  Status Start(const std::function<Result<uint16_t>()>& listen);
  // Withdraws from the group of metaservers before a shutdown, so that the others need not wait for this one.
  void Leave();
  // Stops everything. Requires that no more requests arrive.
  void Stop();

  // Returns the serving components, or kNotReady if this metaserver is not serving. The error names the primary if this
  // is a standby that knows it. On the loop.
  Result<Parts*> Serving() const;
  // Returns the health of a metaserver that is not serving. On the loop.
  Status StandbyHealth() const;
  // Returns whether this metaserver is ready, as MetaServer::Readiness defines it. Call on the event loop.
  Status Readiness() const;
  // Returns the addresses of the primary and all standbys; none without standbys. On the loop.
  std::vector<std::string> MemberAddresses() const;

 private:
  // A Core (the part that serves requests) and the dispatcher that holds its request handlers.
  struct Running {
    explicit Running(Roles& roles) : core(roles.loop_, roles.options_, roles.metrics_, roles.rpc_, dispatcher) {}
    Dispatcher dispatcher;
    Core core;
  };

  // The methods below run on thread_, except when Start calls them. StartCore waits for the in-sync standbys. If they
  // are down and etcd has no majority to remove them, it blocks until replication (the Node) is halted.
  Status StartCore(Primacy* primacy);
  void StopCore();
  void StartMirror();
  Status StartNode();
  void StopNode();
  Status Enable(const std::string& local_host);
  Status Disable();
  Status Force();
  Status Resume(Status changed);

  // The methods below run on the event loop.
  void CloseFront();
  std::optional<Address> Followed() const;
  void Serve(Request request);
  Task<void> Change(Request request);
  Task<Status> Make(const pb::ChangeStandbysRequest* change, const Connection* asker);
  Task<Status> OnThread(WorkQueue* thread, std::function<Status()> job);

  EventLoop& loop_;
  const MetaServerOptions& options_;
  Metrics& metrics_;
  RpcContext& rpc_;
  Front& front_;
  const std::function<void(const Error&)> fatal_;
  std::function<void()> on_alone_;
  uint16_t port_ = 0;

  // Changed only on thread_ or by Start, unless a field says otherwise.
  std::unique_ptr<Running> running_;
  // Copies the primary's event log while this metaserver is a standby. Never runs beside a Core, which writes the same
  // files.
  std::unique_ptr<Mirror> mirror_;
  uint64_t nodes_stopped_ = 0;
  bool forced_ = false;           // `standby force` was run, and no event records that yet; cleared on the loop
  std::optional<Event> unnoted_;  // an event for the next Core to log; used on the event loop

  // The fields below are changed only on the event loop.
  std::unique_ptr<standby::Node> node_;
  Parts* serving_ = nullptr;
  // The current term as primary, if any. A Core that finishes starting gets requests only if it was started for this
  // term.
  const Primacy* leading_ = nullptr;
  const Connection* operator_ = nullptr;  // the operator's connection that waits for a change of standbys to finish
  bool stopping_ = false;
  TaskGroup changes_;
  WorkQueue thread_{"roles"};
};

}  // namespace shoal::meta
