#include "metaserver/standby/membership.h"

#include <fmt/format.h>

#include <random>

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/cluster/contact.h"
#include "common/cluster/metaservers.h"
#include "common/os/host_name.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/etcd_cluster.h"
#include "metaserver/standby/member_file.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

constexpr Duration kJoinTime = 20s, kJoinPause = 200ms;

Member NewMember() { return std::uniform_int_distribution<Member>(1)(*std::make_unique<std::random_device>()); }

Contact ContactOf(const MetaServerOptions& options, const Whereabouts& where) {
  Address address{options.listen.host, where.port};
  if (IsEveryAddress(address.host)) address.host = where.local_host;
  if (options.advertise)
    address = {options.advertise->host, options.advertise->port ? options.advertise->port : where.port};
  return {options.member_name.empty() ? HostName() : options.member_name, address.ToString()};
}

Status FoundGroup(const MetaServerOptions& options, pb::MemberFile member, Record first) {
  if (options.etcd_dir.empty()) return Fail(ErrorCode::kNotSupported, "the metaserver was started without --etcd-data");
  first.revision = 0;
  first.term = FirstTermAfter(std::max(first.term, member.term()));
  first.primary = member.id();
  first.in_sync = {member.id()};
  first.floor = {};
  TRY_ASSIGN(const Record made, FoundEtcd(EtcdDirectory(options.etcd_dir), first));
  ToWire(made, member.mutable_record());
  member.set_term(made.term);
  return SaveMember(*options.files.files, options.data_dir, member);
}

Task<Result<pb::JoinStandbyResponse>> AskToJoin(Metaservers& metaservers, const MetaServerOptions& options, Member id,
                                                uint16_t port) {
  CO_TRY_ASSIGN(const std::shared_ptr<Connection> connection, co_await metaservers.Get(kJoinTime / 4));
  if (!connection->peer_has_standbys()) {
    co_return Fail(ErrorCode::kNotSupported,
                   connection->peer() + " has no standbys: run 'shoal meta standby enable' first");
  }
  pb::JoinStandbyRequest request;
  ToWire(id, ContactOf(options, {port, connection->local_host()}), request.mutable_member());
  auto answer =
      co_await CallTyped<pb::JoinStandbyResponse>(connection, pb::JOIN_STANDBY, request, Payload(), kJoinTime);
  if (!answer) co_return Fail(std::move(answer).error());
  co_return std::move(answer->message);
}

Task<Result<pb::JoinStandbyResponse>> JoinPatiently(EventLoop& loop, RpcContext& context,
                                                    const MetaServerOptions& options, Member id, uint16_t port) {
  Metaservers metaservers(loop, context, options.join);
  const SteadyTime until = Now() + kJoinTime;
  Result<pb::JoinStandbyResponse> joined;
  for (;;) {
    joined = co_await AskToJoin(metaservers, options, id, port);
    // Retry on kBusy too, which occurs if the metaserver that this one replaces has stopped only a moment ago.
    if (joined || Now() >= until || !(IsRetryable(joined.error().code) || joined.error().code == ErrorCode::kBusy))
      break;
    co_await loop.Sleep(kJoinPause);
  }
  co_await metaservers.Stop();
  co_return joined;
}

}  // namespace

pb::BackupSettings BackupSettingsOf(const MetaServerOptions& options) {
  pb::BackupSettings settings;
  if (options.backup_dir.empty()) return settings;
  settings.set_directory(options.backup_dir);
  settings.set_every_ms(static_cast<uint64_t>(options.backup_every / 1ms));
  settings.set_keep(options.backup_keep);
  settings.set_incremental(options.backup_incremental);
  return settings;
}

Status BecomeFirst(const MetaServerOptions& options, const RpcContext& context, const Whereabouts& where) {
  pb::MemberFile member;
  member.set_id(NewMember());
  member.set_cluster_uuid(context.cluster_uuid);
  member.set_incarnation(context.incarnation);
  member.set_has_state(true);
  // Remove any member file and log that an interrupted `standby disable` has left.
  TRY(DeleteMember(*options.files.files, options.data_dir));
  return FoundGroup(options, member, Record{.members = {{member.id(), ContactOf(options, where)}}});
}

Status BecomeOnly(const MetaServerOptions& options, pb::MemberFile before) {
  Record record = FromWire(before.record());
  return FoundGroup(options, std::move(before), std::move(record));
}

Status BecomeStandby(EventLoop& loop, RpcContext& context, const MetaServerOptions& options, uint16_t port) {
  Files& files = *options.files.files;
  TRY(MakeDirectories(files, options.data_dir));
  TRY_ASSIGN(const std::vector<std::string> names, files.List(options.data_dir));
  for (const std::string& name : names) {
    if (name == "standby" || name == "lock" || name == "lost+found" || name.starts_with(".")) continue;
    return Fail(ErrorCode::kNotEmpty,
                fmt::format("--join needs an empty data directory, but {} contains \"{}\". If that is a "
                            "metaserver's, {}; else name another directory",
                            options.data_dir, Printable(name), HowToJoinAgain(options.data_dir)));
  }
  TRY(DeleteMember(files, options.data_dir));
  pb::MemberFile member;
  member.set_id(NewMember());
  const Result<pb::JoinStandbyResponse> joined = RunOn(loop, JoinPatiently(loop, context, options, member.id(), port));
  if (!joined) return Fail(joined.error().code, "--join: " + joined.error().message);
  member.set_cluster_uuid(joined->cluster_uuid());
  member.set_incarnation(joined->incarnation());
  *member.mutable_record() = joined->record();
  return SaveMember(files, options.data_dir, member);
}

}  // namespace shoal::meta::standby
