#include "tools/cli/meta/connection.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/cluster/command_name.h"
#include "common/cluster/contact.h"

namespace shoal::cli {
namespace {

constexpr Duration kConnectPause = 50ms, kConnectOnce = 2s;

Task<Result<std::shared_ptr<Connection>>> FindPrimary(EventLoop& loop, Metaservers& metaservers, Duration patience) {
  const SteadyTime deadline = Now() + patience;
  for (;;) {
    std::optional<Error> telling;  // that of the first address, unless a standby answers
    size_t hopeless = 0;
    for (size_t i = 0; i < metaservers.size(); ++i) {
      Result<std::shared_ptr<Connection>> made = co_await metaservers.Get(patience);
      if (made || made.error().code == ErrorCode::kAuthFailed || made.error().code == ErrorCode::kWrongCluster)
        co_return made;
      const bool outdated = made.error().code == ErrorCode::kOldIncarnation;
      if (!telling || outdated || made.error().reason == ErrorReason::kNotPrimary) telling = made.error();
      hopeless += outdated || IsUnknownHost(made.error()) || made.error().code == ErrorCode::kBadMessage ||
                  made.error().reason == ErrorReason::kOtherWireVersion;
    }
    if (hopeless == metaservers.size() || Now() >= deadline) co_return Fail(*telling);
    co_await loop.Sleep(kConnectPause);
  }
}

}  // namespace

std::expected<std::unique_ptr<MetaConnection>, Failure> MetaConnection::Make(const ClientSettings& settings,
                                                                             const std::string& verb) {
  TRY_ASSIGN(const ClusterKey key, settings.LoadMonitorKey());
  std::unique_ptr<MetaConnection> made(new MetaConnection());
  made->context_.key = key;
  made->context_.role = pb::ROLE_CLIENT;
  made->context_.name = CommandName(verb);
  made->loop_.Start();
  return made;
}

std::expected<std::unique_ptr<MetaConnection>, Failure> MetaConnection::Connect(const ClientSettings& settings,
                                                                                const std::string& verb) {
  auto addresses = settings.Addresses();
  if (!addresses) return std::unexpected(Failure::Usage(addresses.error().message));
  TRY_ASSIGN(auto made, Make(settings, verb));
  MetaConnection& it = *made;
  AwaitNamesIfNeeded(*addresses);
  it.context_.BelongTo(settings.known->uuid());
  std::ranges::copy(settings.known->addresses(), std::back_inserter(*addresses));
  it.loop_.Sync([&] { it.metaservers_ = std::make_unique<Metaservers>(it.loop_, it.context_, *addresses); });
  auto connection = RunOn(it.loop_, FindPrimary(it.loop_, *it.metaservers_, settings.patience));
  if (!connection) return std::unexpected(NoContact(connection.error(), settings));
  it.connection_ = std::move(*connection);
  it.loop_.Sync([&] { settings.known->Learn(it.cluster(), it.metaservers_->addresses()); });
  return made;
}

std::expected<std::unique_ptr<MetaConnection>, Failure> MetaConnection::ConnectTo(const ClientSettings& settings,
                                                                                  const std::string& verb,
                                                                                  const Address& address) {
  TRY_ASSIGN(auto made, Make(settings, verb));
  MetaConnection& it = *made;
  AwaitNamesIfNeeded({address});
  it.loop_.Sync([&] { it.channel_ = std::make_unique<Channel>(it.loop_, it.context_, address); });
  auto connection = RunOn(it.loop_, it.channel_->Get(kConnectOnce));
  if (connection) it.connection_ = std::move(*connection);
  const Status found = connection ? ExpectMetaserver(*it.connection_) : Fail(connection.error());
  if (!found) return std::unexpected(NoContact(found.error(), settings));
  if (settings.known->Learn(it.cluster(), {address})) return made;
  const std::vector<Address> before = settings.known->addresses();
  return std::unexpected(NoContact(
      TwoClusters(settings.known->uuid(), before.empty() ? address : before.front(), it.cluster(), address), settings));
}

MetaConnection::~MetaConnection() {
  if (metaservers_) RunOn(loop_, metaservers_->Stop());
  if (channel_) RunOn(loop_, channel_->Stop());
  loop_.Sync([this] {
    connection_.reset();
    channel_.reset();
    metaservers_.reset();
  });
  loop_.Stop();
}

}  // namespace shoal::cli
