#include "metaserver/server/server.h"

#include "common/base/event_loop.h"
#include "common/base/log.h"
#include "common/base/loop_pool.h"
#include "common/base/turn_meter.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/rpc.h"
#include "metaserver/server/guard.h"
#include "metaserver/server/roles.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/standby/member_file.h"

namespace shoal {
namespace {

Task<Result<TxnId>> AskCore(const meta::Roles& roles, pb::Method method, std::string request, std::string* response) {
  CO_TRY_ASSIGN(meta::Parts * parts, roles.Serving());
  co_return co_await parts->driver.RunCounted(method, std::move(request), response);
}

}  // namespace

// The metaserver's components, in order of creation. MetaServer::Stop shuts them down.
struct MetaServer::Impl {
  explicit Impl(MetaServerOptions o) : options(std::move(o)), loop("metaserver") {}
  MetaServerOptions options;
  std::function<void(const Error&)> fatal = [](const Error& why) { LogError("{}", why.message); };
  Metrics metrics;
  RpcContext rpc;
  EventLoop loop;
  std::optional<LoopPool> network;
  meta::Front front;
  std::unique_ptr<meta::Roles> roles;
  std::unique_ptr<meta::Guard> guard;
  std::unique_ptr<RpcServer> server;
  bool running = false;

  Status Start();
  Result<uint16_t> Listen();
};

Status MetaServer::Impl::Start() {
  if (options.guarded) {
    guard = std::make_unique<meta::Guard>(loop, options, rpc, *roles, fatal);
    TRY(guard->Prepare());
  }
  const Status started = roles->Start([this] { return Listen(); });
  if (!guard) return started;
  if (!started) return Fail(guard->Explain(started.error()));
  guard->Watch();
  return {};
}

Result<uint16_t> MetaServer::Impl::Listen() {
  if (guard) {
    TRY(guard->Opened());
  }
  server = std::make_unique<RpcServer>(std::vector<EventLoop*>{&loop}, rpc, front.dispatcher());
  server->UseWireLoops(network.emplace(loop, "net", options.network_loops, EventLoop::kDefaultSpin));
  server->OnConnection([this](const std::shared_ptr<Connection>& connection) {
    front.Connected(connection);
    if (guard) guard->Connected(connection);
  });
  TRY(server->Listen(options.listen));
  return server->port();
}

MetaServer::MetaServer(MetaServerOptions options) : impl_(std::make_unique<Impl>(std::move(options))) {}

MetaServer::~MetaServer() { Stop(); }

void MetaServer::OnFatal(std::function<void(const Error&)> callback) { impl_->fatal = std::move(callback); }

Status MetaServer::Start() {
  Impl& s = *impl_;
  s.rpc.key = s.options.key;
  s.rpc.role = pb::ROLE_METASERVER;
  s.rpc.name = s.options.name;
  if (s.options.advertise) s.rpc.advertised = {s.options.advertise->host};
  TurnMeter::Attach(s.loop, s.metrics, "shoal_metaserver");
  s.loop.Start();
  s.roles = std::make_unique<meta::Roles>(s.loop, s.options, s.metrics, s.rpc, s.front, s.fatal);
  Status started = s.Start();
  s.running = true;
  if (!started) {
    Stop();
    return started;
  }
  LogInfo("metaserver of cluster {} is listening on port {}", s.rpc.cluster_uuid, s.server->port());
  return {};
}

void MetaServer::Stop() {
  Impl& s = *impl_;
  if (!s.running) return;
  s.running = false;
  if (s.guard) s.guard->Stop();
  s.roles->Leave();
  if (s.server) s.server->Stop();
  s.roles->Stop();
  s.loop.Stop();
  s.network.reset();
  // If this metaserver was removed from its group, so was its etcd. Cancel that etcd, which would otherwise exit and be
  // restarted forever.
  if (WasRemoved()) (void)meta::standby::EtcdDirectory(s.options.etcd_dir).Cancel();
}

bool MetaServer::WasRemoved() const {
  const Result<pb::MemberFile> member = meta::standby::LoadMember(*impl_->options.files.files, impl_->options.data_dir);
  return member && meta::standby::WasRemoved(*member);
}

uint16_t MetaServer::port() const { return impl_->server->port(); }
const std::string& MetaServer::cluster_uuid() const { return impl_->rpc.cluster_uuid; }
Metrics& MetaServer::metrics() { return impl_->metrics; }

Result<std::string> MetaServer::AskRaw(int method, std::string request) {
  std::string response;
  TRY(RunOn(impl_->loop, AskCore(*impl_->roles, static_cast<pb::Method>(method), std::move(request), &response)));
  return response;
}

Status MetaServer::Health() const {
  Status health;
  impl_->loop.Sync([&] {
    const Result<meta::Parts*> serving = impl_->roles->Serving();
    if (!serving) return void(health = impl_->roles->StandbyHealth());
    const meta::Parts& parts = **serving;
    health = parts.commit.health();
    if (health) health = parts.mode.Health();
    if (health) health = parts.chunks.Health();
  });
  return health;
}

Status MetaServer::Readiness() const {
  Status ready;
  impl_->loop.Sync([&] { ready = impl_->roles->Readiness(); });
  return ready;
}

void MetaServer::AwaitLoop() const {
  impl_->loop.Sync([] {});
}

}  // namespace shoal
