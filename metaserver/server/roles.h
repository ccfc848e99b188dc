// Roles: whether a metaserver has a Core, and whether it is one of several; and the way from one to the other.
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

// Without standbys there is one Core from Start to Stop. With them there is a Node, and a Core for each term in which
// it leads. Cores and Nodes are started and stopped on a thread of its own, one after the other, while the loop goes
// on. Owner: MetaServer. What is given to the constructor outlives it.
class Roles {
 public:
  Roles(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Front& front,
        std::function<void(const Error&)> fatal);
  ~Roles();

  // Before Start. `callback` is called on a plain thread, before the directory stops being that of one of several.
  void OnAlone(std::function<void()> callback) { on_alone_ = std::move(callback); }
  // On a plain thread, in this order. `listen` is called when requests may come, and gives the port.
  Status Start(const std::function<Result<uint16_t>()>& listen);
  // Nobody will have to wait for this metaserver.
  void Leave();
  // When no request comes any more.
  void Stop();

  // On the loop. The Core while it takes requests; else an error that names the primary.
  Result<Parts*> Serving() const;
  // On the loop: of a metaserver that does not serve.
  Status StandbyHealth() const;
  // On the loop: see MetaServer::Readiness.
  Status Readiness() const;
  // On the loop: the addresses of all members; none without standbys.
  std::vector<std::string> MemberAddresses() const;

 private:
  // A Core with its handlers.
  struct Running {
    explicit Running(Roles& roles) : core(roles.loop_, roles.options_, roles.metrics_, roles.rpc_, dispatcher) {}
    Dispatcher dispatcher;
    Core core;
  };

  // On the thread. StartCore waits for the standbys in sync. If they are gone and etcd has no majority, it returns only
  // when the Node is halted.
  Status StartCore(Primacy* primacy);
  void StopCore();
  void StartMirror();
  Status StartNode();
  void StopNode();
  Status Enable(const std::string& local_host);
  Status Disable();
  Status Force();
  Status Resume(Status changed);

  // On the loop.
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

  // Of the thread.
  std::unique_ptr<Running> running_;
  std::unique_ptr<Mirror> mirror_;  // while there is a Node and no Core: both write the files of the events
  uint64_t nodes_stopped_ = 0;
  bool forced_ = false;           // and the events do not say so yet
  std::optional<Event> unnoted_;  // for the journal of the next Core

  // Changed on the loop.
  std::unique_ptr<standby::Node> node_;
  Parts* serving_ = nullptr;
  const Primacy* leading_ = nullptr;      // whose Core may take requests when it has started
  const Connection* operator_ = nullptr;  // waits for the answer to a change
  bool stopping_ = false;
  TaskGroup changes_;
  WorkQueue thread_{"roles"};
};

}  // namespace shoal::meta
