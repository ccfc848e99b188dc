#include "tools/cli/meta/members.h"

#include <algorithm>
#include <future>
#include <thread>
#include <tuple>

#include "common/base/clock.h"
#include "common/cluster/address_memory.h"
#include "common/daemon/server_main.h"
#include "tools/cli/meta/connection.h"

namespace shoal::cli {
namespace {

constexpr Duration kStatusTime = 2s, kAskAgain = 20ms;

Result<pb::StandbyStatusResponse> AskStatus(MetaConnection& metaserver) {
  return metaserver.Call<pb::StandbyStatusResponse>(pb::STANDBY_STATUS, pb::StandbyStatusRequest(), kStatusTime);
}

void AddAddresses(const pb::StandbyStatusResponse& status, std::vector<Address>* addresses) {
  for (const pb::MemberStatus& member : status.members()) {
    const Result<Address> address = Address::Parse(member.member().address(), kMetaPort);
    if (address && std::ranges::count(*addresses, *address) == 0) addresses->push_back(*address);
  }
}

}  // namespace

std::expected<MemberView, Failure> AskOne(const ClientSettings& settings, const std::string& verb,
                                          const Address& address) {
  TRY_ASSIGN(const auto metaserver, MetaConnection::ConnectTo(settings, verb, address));
  Result<pb::StandbyStatusResponse> status = AskStatus(*metaserver);
  if (!status) return std::unexpected(NoAnswer(status.error(), settings));
  return MemberView{address, std::move(*status)};
}

std::string HostIn(const std::string& address) {
  return Address::ParseAll(address, kMetaPort).value_or(std::vector<Address>(1)).front().host;
}

bool HasMoved(const MemberView& view) {
  return !view.status.members().empty() && view.self().member().address() != view.address.ToString();
}

void AddMembers(MetaConnection& metaserver, std::vector<Address>* addresses) {
  AddAddresses(AskStatus(metaserver).value_or(pb::StandbyStatusResponse()), addresses);
}

std::expected<std::vector<MemberView>, Failure> AskMembers(const ClientSettings& settings, const std::string& verb) {
  auto addresses = settings.Addresses();
  if (!addresses) return std::unexpected(Failure::Usage(addresses.error().message));
  // Fallback addresses, tried if no configured address leads to a primary. One source is the metaservers remembered
  // from earlier connections, since the configured ones may have been removed. The other is loopback, since this
  // machine's metaserver may have a new address.
  std::vector<Address> others;
  if (const auto key = ClusterKey::Load(settings.key)) others = AddressMemory(*key, *addresses).members();
  if (settings.key == kDefaultKey && settings.meta.empty()) others.push_back({"127.0.0.1", addresses->front().port});
  std::vector<MemberView> views;
  Failure failure;
  for (size_t asked = 0; asked < addresses->size();) {
    std::vector<std::future<std::expected<MemberView, Failure>>> answers;
    for (; asked < addresses->size(); ++asked)
      answers.push_back(
          std::async(std::launch::async, AskOne, std::cref(settings), std::cref(verb), (*addresses)[asked]));
    for (auto& answer : answers) {
      auto view = answer.get();
      if (!view && failure.message.empty()) failure = view.error();
      if (!view && view.error().code == ErrorName(ErrorCode::kWrongCluster)) return std::unexpected(view.error());
      const auto same = [&view](const MemberView& other) { return other.status.self() == view->status.self(); };
      if (!view) continue;
      AddAddresses(view->status, &*addresses);
      const auto known = std::ranges::find_if(views, same);
      if (known == views.end()) views.push_back(std::move(*view));
      else if (!HasMoved(*view)) *known = std::move(*view);
    }
    const auto serves = [](const MemberView& one) { return one.status.serves() || one.status.members().empty(); };
    if (asked < addresses->size() || std::ranges::any_of(views, serves)) continue;
    for (const Address& other : std::exchange(others, {})) {
      if (std::ranges::count(*addresses, other) == 0) addresses->push_back(other);
    }
  }
  if (views.empty()) return std::unexpected(failure);
  std::ranges::stable_sort(views, std::ranges::greater(), [](const MemberView& one) {
    return std::tuple(one.status.serves(), one.status.members().empty(), one.status.term());
  });
  return views;
}

std::expected<pb::StandbyStatusResponse, Failure> AwaitMembers(
    const ClientSettings& settings, const std::string& verb,
    const std::function<bool(const pb::StandbyStatusResponse&)>& wanted) {
  for (const SteadyTime deadline = Now() + settings.patience;; std::this_thread::sleep_for(kAskAgain)) {
    TRY_ASSIGN(const auto metaserver, MetaConnection::Connect(settings, verb));
    Result<pb::StandbyStatusResponse> status = AskStatus(*metaserver);
    if (status && wanted(*status)) return std::move(*status);
    if (!status && status.error().code == ErrorCode::kAccessDenied) return std::unexpected(Failure::Of(status.error()));
    if (Now() < deadline) continue;
    return std::unexpected(Failure::Of({ErrorCode::kTimeout, "the metaservers did not finish the change in time"},
                                       "shoal meta standby status"));
  }
}

std::expected<void, Failure> ChangeMembers(const ClientSettings& settings, const std::string& verb,
                                           pb::ChangeStandbysRequest::Change change, const std::string& name) {
  TRY_ASSIGN(const auto metaserver, MetaConnection::Connect(settings, verb));
  pb::ChangeStandbysRequest request;
  request.set_change(change);
  // When enabling standbys, send the host name or address by which this command reached the metaserver. If the
  // connection itself went over loopback and the metaserver's key file lists metaserver addresses, the metaserver
  // records this host as its own address for the standbys, unless the host is a loopback one too.
  request.set_name(change == pb::ChangeStandbysRequest::ENABLE ? metaserver->address().host : name);
  const auto changed = metaserver->Call<pb::ChangeStandbysResponse>(pb::CHANGE_STANDBYS, request);
  if (changed) return {};
  return std::unexpected(Failure::Of(changed.error(), "shoal meta standby status"));
}

}  // namespace shoal::cli
