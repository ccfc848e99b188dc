// EtcdRelay: tunnels etcd's traffic to other machines through the metaservers' own connections.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "common/rpc/rpc.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/standby/protocol.h"

namespace shoal::meta::standby {

// Listens on a Unix socket in etcd's directory for each other member. Forwards each connection, with ETCD_STREAM
// requests, to that member's relay, which connects to its own etcd. So etcd needs no port, and is protected by the
// cluster's key. A stream that fails is closed, and etcd reconnects. Owner: the node. On the loop.
class EtcdRelay {
 public:
  EtcdRelay(EventLoop& loop, RpcContext& context, EtcdDirectory directory, Member self);
  ~EtcdRelay();  // requires that Stop has finished
  Task<void> Stop();

  // Makes the relay listen on Unix sockets for exactly these members (except itself), re-creating any that were
  // deleted.
  void Update(const std::map<Member, Contact>& members);
  // Returns a connection to the client socket of another member's etcd, without using the directory. If that etcd can't
  // be reached, the connection is closed. Any thread; the loop must run once more before this object is destroyed.
  Result<Descriptor> Dial(Member member);
  // Handles an ETCD_STREAM request from another member's relay.
  void Serve(Request request);

 private:
  struct Pipe;     // a connected socket
  struct Gateway;  // the listening sockets and the connection that lead to one other member
  using PipePtr = std::shared_ptr<Pipe>;

  PipePtr NewPipe();
  Result<PipePtr> PipeOf(Descriptor fd);
  void Listen(const std::shared_ptr<Gateway>& gateway, EtcdDirectory::Socket kind);
  Task<void> Accept(std::shared_ptr<Gateway> gateway, EtcdDirectory::Socket kind);
  Task<void> Forward(std::shared_ptr<Gateway> gateway, EtcdDirectory::Socket kind, PipePtr pipe);
  Task<void> Fetch(std::shared_ptr<Connection> connection, uint64_t stream, PipePtr pipe);
  Task<void> Retire(std::shared_ptr<Gateway> gateway);
  Task<void> Answer(Request request);
  Result<PipePtr> ConnectToEtcd(EtcdDirectory::Socket kind);

  EventLoop& loop_;
  RpcContext& context_;
  const EtcdDirectory directory_;
  const Member self_;
  std::map<Member, std::shared_ptr<Gateway>> gateways_;
  std::vector<std::weak_ptr<Pipe>> pipes_;
  uint64_t last_stream_ = 0;
  bool stopping_ = false;
  TaskGroup tasks_;
};

}  // namespace shoal::meta::standby
