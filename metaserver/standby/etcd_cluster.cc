#include "metaserver/standby/etcd_cluster.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>

#include "common/event_loop.h"
#include "common/printable.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/etcd_client.h"

namespace shoal::meta::standby {
namespace {

using Socket = EtcdDirectory::Socket;
using State = EtcdDirectory::State;

constexpr auto kTendTime = 1s;  // of one question
constexpr Duration kFoundingTime = 20s, kFoundingPause = 20ms;

// The settings are those of https://etcd.io/docs/v3.4/op-guide/configuration/; the file is YAML, which JSON is.
std::string EtcdConfig(Member self, uint64_t epoch, const std::vector<EtcdMember>& all) {
  const std::string peers = EtcdDirectory::Url(Socket::kPeer, self),
                    clients = EtcdDirectory::Url(Socket::kClient, self);
  const auto name = [](const std::string& url) {
    return url.substr(url.find("peer-"), url.rfind(':') - url.find("peer-"));
  };
  std::set<std::string> cluster{name(peers) + "=" + peers};
  for (const EtcdMember& member : all) cluster.insert(name(member.peer_url) + "=" + member.peer_url);
  const nlohmann::ordered_json config{
      {"name", name(peers)},
      {"data-dir", EtcdDirectory::kDataName},
      {"listen-peer-urls", peers},
      {"initial-advertise-peer-urls", peers},
      {"listen-client-urls", clients},
      {"advertise-client-urls", clients},
      {"initial-cluster", fmt::format("{}", fmt::join(cluster, ","))},
      {"initial-cluster-state", all.empty() ? "new" : "existing"},
      {"initial-cluster-token", fmt::format("shoal-{}", epoch)},
      // When its leader goes with the primary, it has another before a standby asks.
      {"heartbeat-interval", 100},
      {"election-timeout", 500},
      {"pre-vote", true},
      // That check wants all members connected for five seconds. Learners can't cost it its majority.
      {"strict-reconfig-check", false},
      {"enable-grpc-gateway", true},
      {"auto-compaction-mode", "revision"},
      {"auto-compaction-retention", "1000"},
      {"logger", "zap"},
      {"log-level", "error"},
      {"log-outputs", {"stderr"}}};
  return config.dump(2) + "\n";
}

bool IsOf(const std::string& config, Member self, uint64_t epoch) {
  return config.contains(fmt::format("\"shoal-{}\"", epoch)) &&
         config.contains(EtcdDirectory::Url(Socket::kClient, self));
}

// What an etcd with a vote says of its cluster, without those that it has just taken out.
Result<std::vector<EtcdMember>> TidyMembers(const EtcdClient& etcd, Member self, uint64_t epoch) {
  // The list first: who is in it was put into the record before.
  TRY_ASSIGN(const std::vector<EtcdMember> listed, etcd.Members());
  TRY_ASSIGN(const Record record, etcd.Read(epoch));
  if (!record.members.contains(self)) return Fail(ErrorCode::kNotPermitted, "this metaserver was removed");
  for (const EtcdMember& member : listed) {
    const auto is_it = [&member](const auto& one) {
      return EtcdDirectory::Url(Socket::kPeer, one.first) == member.peer_url;
    };
    if (std::ranges::none_of(record.members, is_it)) {
      TRY(etcd.Remove(member.id));
    }
  }
  return etcd.Members();  // as new as the record
}

Status Enter(const EtcdDirectory& directory, Member self, uint64_t epoch, const EtcdClient& other,
             std::vector<EtcdMember> members) {
  const std::string url = EtcdDirectory::Url(Socket::kPeer, self);
  const auto own = std::ranges::find(members, url, &EtcdMember::peer_url);
  const State state = directory.Look();
  const std::string config = directory.Config();
  if (state == State::kNone || !IsOf(config, self, epoch) || own == members.end()) {
    TRY(directory.Cancel());
    if (own != members.end()) {
      TRY(other.Remove(own->id));
    }
    TRY_ASSIGN(members, other.AddLearner(url));
    TRY(directory.Order(EtcdConfig(self, epoch, members)));
  } else if (state == State::kNew) {
    // It starts only if its configuration names exactly those that there are.
    if (const std::string now = EtcdConfig(self, epoch, members); now != config) {
      TRY(directory.Order(now));
    }
  } else if (own->learner) {
    return other.Promote(own->id);
  } else {
    return Fail(ErrorCode::kUnavailable, "etcd is not running: see the log of shoal-etcd");
  }
  return Fail(ErrorCode::kNotReady, "etcd is starting");
}

}  // namespace

Status ExpectSupervisor(const EtcdDirectory& directory) {
  if (directory.IsSupervised()) return {};
  const bool usual = directory.path() == kEtcdDirectory;
  return Fail(ErrorCode::kNotFound,
              "shoal-etcd is not running: install etcd-server, and run " +
                  (usual ? "systemctl enable --now shoal-etcd" : "shoal-etcd --data " + Quoted(directory.path())));
}

Result<Record> FoundEtcd(const EtcdDirectory& directory, const Record& first) {
  TRY(ExpectSupervisor(directory));
  TRY(directory.Order(EtcdConfig(first.primary, EpochOf(first.term), {})));
  const EtcdClient etcd(directory, first.primary, kTendTime);
  Result<Record> made = Fail(ErrorCode::kTimeout, "shoal-etcd has not started it");
  for (const auto deadline = Now() + kFoundingTime; Now() < deadline; std::this_thread::sleep_for(kFoundingPause)) {
    if (directory.Look() != State::kStarted) continue;  // the one of before may still answer
    made = etcd.Swap(first);
    if (made) return made;
  }
  return Fail(ErrorCode::kIo, "etcd does not start: see the log of shoal-etcd (" + made.error().message + ")");
}

Status TendEtcd(const EtcdDirectory& directory, Member self, const Record& known) {
  TRY(ExpectSupervisor(directory));
  const uint64_t epoch = EpochOf(known.term);
  const State state = directory.Look();
  if (state == State::kOrdered) return Fail(ErrorCode::kNotReady, "etcd is starting");
  const std::string config = directory.Config();
  for (const auto& [member, contact] : known.members) {
    if (member == self || !IsOf(config, member, epoch)) continue;
    return Fail(ErrorCode::kBusy, fmt::format("{} is the etcd of {}: give this metaserver its own, with --etcd-data",
                                              directory.path(), contact.name));
  }
  const EtcdClient own(directory, self, kTendTime);
  if (state == State::kStarted && IsOf(config, self, epoch) && own.Votes()) {
    (void)TidyMembers(own, self, epoch);  // without a majority that has to wait
    return {};
  }
  for (const auto& [member, contact] : known.members) {
    if (member == self) continue;
    const EtcdClient other(directory, member, kTendTime);
    Result<std::vector<EtcdMember>> members = TidyMembers(other, self, epoch);
    if (members) return Enter(directory, self, epoch, other, std::move(*members));
  }
  return Fail(ErrorCode::kUnavailable, state == State::kNone ? "etcd has no data, and the others have no majority"
                                                             : "etcd is not running, and the others have no majority");
}

}  // namespace shoal::meta::standby
