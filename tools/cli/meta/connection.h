// A plain connection to the metaserver, for commands that neither need a session nor the file system.
#pragma once

#include <memory>

#include "common/cluster/metaservers.h"
#include "common/report/server_list.h"
#include "common/rpc/rpc.h"
#include "tools/cli/cluster.h"

namespace shoal::pb {
class TopResponse;
}

namespace shoal::cli {

// One connection with a loop of its own, for the time of one command. Owner: the command; main's thread, every call
// waits for its answer. Only the cluster key is needed.
class MetaConnection {
 public:
  // To the one that serves. A failure says what to do next, and has exit code 3 when nobody answers.
  static std::expected<std::unique_ptr<MetaConnection>, Failure> Connect(const ClientSettings& settings,
                                                                         const std::string& verb);
  // To the metaserver at this address, be it the primary or a standby. It is tried once.
  static std::expected<std::unique_ptr<MetaConnection>, Failure> ConnectTo(const ClientSettings& settings,
                                                                           const std::string& verb,
                                                                           const Address& address);
  ~MetaConnection();
  std::string cluster() const { return connection_->peer_cluster(); }
  const Address& address() const { return metaservers_ ? metaservers_->address() : channel_->address(); }
  std::string local_host() const { return connection_->local_host(); }

  Result<pb::ListServersResponse> ServersWithoutDisks(Duration timeout = 60s) {
    pb::ListServersRequest request;
    request.set_without_disks(true);
    return Call<pb::ListServersResponse>(pb::LIST_SERVERS, request, timeout);
  }

  template <typename Response, typename Request>
  Result<Response> Call(pb::Method method, const Request& request, Duration timeout = 60s) {
    Result<Typed<Response>> answer =
        RunOn(loop_, CallTyped<Response>(connection_, method, request, Payload(), timeout));
    if (!answer) return std::unexpected(answer.error());
    return std::move(answer->message);
  }

 private:
  MetaConnection() : loop_("cli") {}
  static std::expected<std::unique_ptr<MetaConnection>, Failure> Make(const ClientSettings& settings,
                                                                      const std::string& verb);

  EventLoop loop_;
  RpcContext context_;
  std::unique_ptr<Metaservers> metaservers_;  // one of these two
  std::unique_ptr<Channel> channel_;
  std::shared_ptr<Connection> connection_;
};

// What TOP tells with its overview, as far as the metaserver's version knows it (status.cc). Unless it is to be
// `whole`, that of a large cluster leaves disks and clients out.
Result<pb::TopResponse> AskOverview(MetaConnection& connection, bool whole = false);
// For common/report/server_list.h (status.cc).
AskServers ServersOver(MetaConnection& connection);
AskClients ClientsOver(MetaConnection& connection);
// Of this machine's mounts that have ended without storing all their writes (status.cc).
void WarnOfLosses(Command& command, const pb::TopResponse& top);

}  // namespace shoal::cli
