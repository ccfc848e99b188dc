#include "metaserver/server/twin.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/printable.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/plain_networks.h"
#include "common/rpc/resolver.h"
#include "metaserver/standby/member_file.h"

namespace shoal::meta {
namespace {

constexpr Duration kAnswerTime = 500ms, kAskEvery = 100ms;
// A member that was heard within this time counts as running. The primary and each standby hear from each other three
// times in this period.
constexpr Duration kSilence = 500ms;
// If other metaservers keep hearing from this member for this long while it is starting, another process must be
// running as it. The time is longer than the last messages of this member's previous process can be in flight.
constexpr Duration kHeardFor = 1200ms;

// Returns whether `host` is this machine. A name that resolves only to loopback doesn't count, because Debian maps a
// machine's own name to a loopback address, on a clone too.
bool IsHere(const std::string& host) {
  if (!IsHostName(host)) return IsThisMachine(host);
  return std::ranges::any_of(LastAddressesOf(host),
                             [](const std::string& ip) { return !IsLoopback(ip) && IsThisMachine(ip); });
}

// Asks metaservers for signs that another process runs as this member. Runs on the event loop.
class TwinSearch {
 public:
  TwinSearch(EventLoop& loop, const RpcContext& own, const pb::MemberFile& member, MemberStage stage)
      : loop_(loop), own_instance_(own.instance), member_(member), stage_(stage) {
    asking_.key = *own.current_key();
    asking_.name = own.name;
    asking_.cluster_uuid = member.cluster_uuid();
  }
  bool found() const { return found_; }

  Task<void> Run(std::vector<Address> addresses) {
    TaskGroup tasks(loop_);
    for (Address& address : addresses) tasks.Spawn(Ask(std::move(address)));
    co_await tasks.Join();
  }

 private:
  Task<void> Ask(Address address) {
    Channel channel(loop_, asking_, address);
    const Result<std::shared_ptr<Connection>> made = co_await channel.Get(kAnswerTime);
    for (const SteadyTime until = Now() + kHeardFor; made && !found_; co_await loop_.Sleep(kAskEvery)) {
      const pb::StandbyStatusRequest request;
      const auto answer =
          co_await CallTyped<pb::StandbyStatusResponse>(*made, pb::STANDBY_STATUS, request, Payload(), kAnswerTime);
      if (!answer || answer->message.instance() == own_instance_) break;
      const bool is_twin = answer->message.self() == member_.id();
      if (!is_twin && !Hears(answer->message)) break;
      found_ |= is_twin || Now() >= until;
    }
    co_await channel.Stop();
  }

  bool Hears(const pb::StandbyStatusResponse& other) const {
    return stage_ == MemberStage::kStarting &&
           std::ranges::any_of(other.members(), [this](const pb::MemberStatus& one) {
             return one.member().id() == member_.id() && !one.condition().version().empty() &&
                    std::chrono::milliseconds(one.silent_ms()) < kSilence;
           });
  }

  EventLoop& loop_;
  const std::string own_instance_;
  const pb::MemberFile& member_;
  const MemberStage stage_;
  RpcContext asking_;
  bool found_ = false;
};

}  // namespace

Status ExpectNoTwin(EventLoop& loop, const MetaServerOptions& options, const RpcContext& own, MemberStage stage) {
  const Result<pb::MemberFile> member = standby::LoadMember(*options.files.files, options.data_dir);
  if (!member) return {};
  const auto& members = member->record().members();
  const auto self = std::ranges::find(members, member->id(), &pb::MemberRecord::id);
  if (self == members.end()) return {};
  const Result<Address> home = Address::Parse(self->address(), kMetaPort);
  if (!home || IsHere(home->host)) return {};
  std::vector<Address> addresses{*home};
  for (const pb::MemberRecord& other : members) {
    const Result<Address> address = Address::Parse(other.address(), kMetaPort);
    if (stage == MemberStage::kStarting && address && *address != *home) addresses.push_back(*address);
  }
  if (stage == MemberStage::kStarting) AwaitNames(addresses);
  TwinSearch search(loop, own, *member, stage);
  RunOn(loop, search.Run(std::move(addresses)));
  if (!search.found()) return {};
  return Fail(ErrorCode::kExists,
              fmt::format("{} is the directory of {}, which runs on another machine: one of the two is a copy, so this "
                          "metaserver does not take part. On the machine that is the clone: systemctl disable --now "
                          "shoal-metaserver shoal-etcd",
                          options.data_dir, Printable(self->name())));
}

}  // namespace shoal::meta
