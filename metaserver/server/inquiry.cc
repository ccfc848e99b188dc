#include "metaserver/server/inquiry.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/proto/backup.pb.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/resolver.h"

namespace shoal::meta {
namespace {

constexpr Duration kNeighbourTime = 2s, kWitnessTime = 500ms;
constexpr size_t kMaxVisitors = 4096, kMaxClientVisitors = 64;
// The error with which this process refuses a connection from itself. Receiving it shows that the address is its own.
constexpr ErrorCode kOwnDoor = ErrorCode::kExists;

// The state of one call of Inquire. Runs on the event loop.
class Inquiry {
 public:
  Inquiry(EventLoop& loop, const MetaServerOptions& options) : loop_(loop) {
    door_.key = options.key;
    door_.name = options.name;
    // Don't present this process as a metaserver, or connecting peers would trust its incarnation number (which each
    // restore of the metadata raises) before the real one is known.
    door_.role = pb::ROLE_NONE;
    door_.admit = [this](const Visitor& visitor) { return TurnAway(visitor); };
  }
  RpcContext& door() { return door_; }
  Result<Findings> TakeFindings() {
    TRY(wire_);
    return std::move(findings_);
  }

  Task<void> Run(std::vector<Address> addresses, uint16_t port, Duration window) {
    const SteadyTime until = Now() + window;
    co_await AskAll(std::move(addresses));
    const bool found = !std::ranges::all_of(findings_.neighbours, &std::string::empty, &Neighbour::cluster);
    if (found || window == Duration{0}) co_return;
    if (Now() < until) co_await loop_.Sleep(until - Now());
    std::vector<Address> theirs;
    for (const Visitor& visitor : findings_.visitors) {
      // Try this metaserver's own port, since metaservers usually share a port number.
      if (visitor.role == pb::ROLE_METASERVER) theirs.push_back({visitor.host, port});
    }
    co_await AskAll(std::move(theirs));
  }

 private:
  Status TurnAway(const Visitor& visitor) {
    if (std::ranges::count(asking_, visitor.instance, &RpcContext::instance) > 0)
      return Fail(kOwnDoor, "this is the metaserver that asks");
    std::vector<Visitor>& visitors = findings_.visitors;
    if (!visitor.cluster.empty() &&
        visitors.size() < (visitor.role == pb::ROLE_CLIENT ? kMaxClientVisitors : kMaxVisitors) &&
        std::ranges::count(visitors, visitor.instance, &Visitor::instance) == 0) {
      visitors.push_back(visitor);
    }
    return Fail(ErrorCode::kNotReady, "the metaserver is starting, and has no file system to serve yet: see its log");
  }

  Task<void> AskAll(std::vector<Address> addresses) {
    std::vector<Neighbour>& all = findings_.neighbours;
    const size_t first = all.size();
    for (const Address& address : addresses) {
      if (std::ranges::count(all, address, &Neighbour::address) == 0) all.push_back({.address = address});
    }
    TaskGroup tasks(loop_);
    for (size_t i = first; i < all.size(); ++i) tasks.Spawn(Ask(&all[i]));
    co_await tasks.Join();
  }

  Task<void> Ask(Neighbour* neighbour) {
    RpcContext& asking = asking_.emplace_back();
    asking.key = door_.key;
    asking.name = door_.name;
    Channel channel(loop_, asking, neighbour->address);
    const Result<std::shared_ptr<Connection>> made = co_await channel.Get(kNeighbourTime);
    neighbour->is_self = !made && made.error().code == kOwnDoor;
    if (!made && made.error().reason == ErrorReason::kOtherWireVersion) wire_ = Fail(made.error());
    if (made && (*made)->peer_role() == pb::ROLE_METASERVER) {
      neighbour->cluster = (*made)->peer_cluster();
      neighbour->has_standbys = (*made)->peer_has_standbys();
      // The handshake does not tell the incarnation. Any answer does, even the refusal of one without standbys.
      const pb::WhoLeadsRequest request;
      const auto answer =
          co_await CallTyped<pb::WhoLeadsResponse>(*made, pb::WHO_LEADS, request, Payload(), kNeighbourTime);
      neighbour->serves = !neighbour->has_standbys || (answer && answer->message.serves());
      neighbour->incarnation = asking.incarnation;
      for (int i = 0; neighbour->has_standbys && answer && i < answer->message.addresses_size(); ++i) {
        const Result<Address> member = Address::Parse(answer->message.addresses(i), kMetaPort);
        if (member) neighbour->members.push_back(*member);
      }
    }
    co_await channel.Stop();
  }

  EventLoop& loop_;
  RpcContext door_;
  // One context per address, because connecting stores the peer's incarnation number in it.
  std::deque<RpcContext> asking_;
  Findings findings_;
  Status wire_;  // an error if a metaserver can't be asked: it may serve a file system that must not be overlooked
};

Task<void> AskWitness(EventLoop& loop, RpcContext& asking, std::vector<Address> at, Witness* newest) {
  Channel channel(loop, asking, std::move(at));
  if (const Result<std::shared_ptr<Connection>> made = co_await channel.Get(kWitnessTime)) {
    const pb::ListBackupsRequest request;
    const auto answer =
        co_await CallTyped<pb::ListBackupsResponse>(*made, pb::LIST_BACKUPS, request, Payload(), kWitnessTime);
    if (answer && answer->message.cluster_uuid() == asking.cluster_uuid &&
        answer->message.incarnation() > newest->incarnation)
      *newest = {answer->message.name(), answer->message.incarnation()};
  }
  co_await channel.Stop();
}

Task<void> AskWitnesses(EventLoop& loop, RpcContext& asking, const std::vector<std::string>& addresses,
                        Witness* newest) {
  TaskGroup tasks(loop);
  for (const std::string& text : addresses) {
    if (auto at = Address::ParseAll(text, kChunkPort)) tasks.Spawn(AskWitness(loop, asking, std::move(*at), newest));
  }
  co_await tasks.Join();
}

Task<void> ConnectOnce(EventLoop& loop, RpcContext& asking, Address address) {
  Channel channel(loop, asking, std::move(address));
  (void)co_await channel.Get(kNeighbourTime);
  co_await channel.Stop();
}

void Introduce(const RpcContext& own, RpcContext* asking) {
  asking->key = *own.current_key();
  asking->name = own.name;
  asking->cluster_uuid = own.cluster();
}

}  // namespace

void Greet(EventLoop& loop, const RpcContext& own, const Address& address) {
  RpcContext greeting;
  Introduce(own, &greeting);
  greeting.role = pb::ROLE_METASERVER;
  RunOn(loop, ConnectOnce(loop, greeting, address));
}

std::optional<Witness> FindWitness(EventLoop& loop, const RpcContext& own, const std::vector<std::string>& addresses) {
  RpcContext asking;
  Introduce(own, &asking);
  Witness newest{.incarnation = own.incarnation};
  RunOn(loop, AskWitnesses(loop, asking, addresses, &newest));
  return newest.incarnation > own.incarnation ? std::optional(newest) : std::nullopt;
}

Result<Findings> Inquire(EventLoop& loop, const MetaServerOptions& options, const std::vector<Address>& addresses,
                         Duration window) {
  AwaitNames(addresses);
  Inquiry inquiry(loop, options);
  const Dispatcher nothing;
  RpcServer door({&loop}, inquiry.door(), nothing);
  TRY(door.Listen(options.listen));
  RunOn(loop, inquiry.Run(addresses, door.port(), window));
  door.Stop();
  return inquiry.TakeFindings();
}

std::string Describe(const Visitor& visitor) {
  const char* kind = visitor.role == pb::ROLE_CLIENT        ? "client"
                     : visitor.role == pb::ROLE_CHUNKSERVER ? "chunkserver"
                                                            : "metaserver";
  return fmt::format("{} '{}' on {}, of cluster {},", kind, Printable(visitor.name), visitor.host,
                     Printable(visitor.cluster));
}

}  // namespace shoal::meta
