#include "metaserver/server.h"

#include "common/event_loop.h"
#include "common/log.h"
#include "common/rpc/rpc.h"
#include "metaserver/mode.h"
#include "metaserver/roles.h"

namespace shoal {
namespace {

Task<Result<TxnId>> AskCore(const meta::Roles& roles, pb::Method method, std::string request, std::string* response) {
  CO_TRY_ASSIGN(meta::MetaContext * context, roles.Serving());
  co_return co_await context->driver->RunCounted(method, std::move(request), response);
}

}  // namespace

// In the order in which they are made; taken down by Stop.
struct MetaServer::Impl {
  explicit Impl(MetaServerOptions o) : options(std::move(o)), loop("metaserver") {}
  MetaServerOptions options;
  std::function<void(const Error&)> fatal = [](const Error& why) { LogError("{}", why.message); };
  Metrics metrics;
  RpcContext rpc;
  EventLoop loop;
  meta::Front front;
  std::unique_ptr<meta::Roles> roles;
  std::unique_ptr<RpcServer> server;
  bool running = false;
};

MetaServer::MetaServer(MetaServerOptions options) : impl_(std::make_unique<Impl>(std::move(options))) {}

MetaServer::~MetaServer() { Stop(); }

void MetaServer::OnFatal(std::function<void(const Error&)> callback) { impl_->fatal = std::move(callback); }

Status MetaServer::Start() {
  Impl& s = *impl_;
  s.rpc.key = s.options.key;
  s.rpc.role = pb::ROLE_METASERVER;
  s.rpc.name = s.options.name;
  s.loop.Start();
  s.roles = std::make_unique<meta::Roles>(s.loop, s.options, s.metrics, s.rpc, s.front, s.fatal);
  Status started = s.roles->Start([&s]() -> Result<uint16_t> {
    s.server = std::make_unique<RpcServer>(std::vector<EventLoop*>{&s.loop}, s.rpc, s.front.dispatcher());
    s.server->OnConnection([&s](const std::shared_ptr<Connection>& connection) { s.front.Connected(connection); });
    TRY(s.server->Listen(s.options.listen));
    return s.server->port();
  });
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
  s.roles->Leave();
  if (s.server) s.server->Stop();
  s.roles->Stop();
  s.loop.Stop();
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
    const Result<meta::MetaContext*> serving = impl_->roles->Serving();
    if (!serving) return void(health = impl_->roles->StandbyHealth());
    const meta::MetaContext& context = **serving;
    health = context.commit->health();
    if (health) health = context.mode->Health();
    if (health) health = context.chunks->Health();
  });
  return health;
}

}  // namespace shoal
