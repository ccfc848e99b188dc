#include "metaserver/standby/etcd_cluster.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <thread>

#include "common/base/checksum.h"
#include "common/base/event_loop.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/os/files.h"
#include "common/os/host_name.h"
#include "metaserver/standby/epoch.h"

namespace shoal::meta::standby {
namespace {

using Socket = EtcdDirectory::Socket;
using State = EtcdDirectory::State;

constexpr auto kTendTime = 1s;  // timeout of one request to etcd
constexpr int kSwapsAtOnce = 100;
constexpr Duration kFoundingTime = 20s, kFoundingPause = 20ms;

// A config key that holds a hash of the host name and the etcd directory's path. If a directory is configured for
// another metaserver, the hash tells whether it is shared with that one or is a copy of its directory.
constexpr const char* kPlaceKey = "shoal-place";
std::string PlaceOf(const EtcdDirectory& directory) {
  return fmt::format("{:016x}", Checksum(HostName() + ":" + directory.path()));
}

// Returns etcd's config file, with the settings of https://etcd.io/docs/v3.4/op-guide/configuration/. etcd expects
// YAML, of which JSON is a subset.
std::string EtcdConfig(const EtcdDirectory& directory, Member self, uint64_t epoch,
                       const std::vector<EtcdMember>& all) {
  const std::string peers = EtcdDirectory::Url(Socket::kPeer, self),
                    clients = EtcdDirectory::Url(Socket::kClient, self);
  const auto name = [](const std::string& url) {
    return url.substr(url.find("peer-"), url.rfind(':') - url.find("peer-"));
  };
  std::set<std::string> cluster{name(peers) + "=" + peers};
  for (const EtcdMember& member : all) cluster.insert(name(member.peer_url) + "=" + member.peer_url);
  const nlohmann::ordered_json config{{"name", name(peers)},
                                      {"data-dir", EtcdDirectory::kDataName},
                                      {"listen-peer-urls", peers},
                                      {"initial-advertise-peer-urls", peers},
                                      {"listen-client-urls", clients},
                                      {"advertise-client-urls", clients},
                                      {"initial-cluster", fmt::format("{}", fmt::join(cluster, ","))},
                                      {"initial-cluster-state", all.empty() ? "new" : "existing"},
                                      {"initial-cluster-token", fmt::format("shoal-{}", epoch)},
                                      // Short timeouts, so that if etcd's leader dies with the primary, etcd has a new
                                      // leader before a standby needs it.
                                      {"heartbeat-interval", 100},
                                      {"election-timeout", 500},
                                      {"pre-vote", true},
                                      // This check would refuse membership changes until all members have been
                                      // connected for five seconds. It is not needed, as adding a non-voting member
                                      // can't cost the majority.
                                      {"strict-reconfig-check", false},
                                      {"enable-grpc-gateway", true},
                                      {"auto-compaction-mode", "revision"},
                                      {"auto-compaction-retention", "1000"},
                                      {"logger", "zap"},
                                      {"log-level", "error"},
                                      {"log-outputs", {"stderr"}},
                                      {kPlaceKey, PlaceOf(directory)}};  // Shoal's own key, which etcd ignores
  return config.dump(2) + "\n";
}

bool IsOf(const std::string& config, Member self, uint64_t epoch) {
  return config.contains(fmt::format("\"shoal-{}\"", epoch)) &&
         config.contains(EtcdDirectory::Url(Socket::kClient, self));
}

// Removes from the etcd cluster the members that are not in the leadership record, and returns the rest. `etcd` must be
// a voting member.
Result<std::vector<EtcdMember>> TidyMembers(const EtcdClient& etcd, Member self, uint64_t epoch) {
  // Read the member list before the record. A member enters the record before it joins etcd, so a new one is not
  // removed by mistake.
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
  return etcd.Members();  // listed again, so that the result is at least as new as the record just read
}

Status Enter(const EtcdDirectory& directory, Member self, uint64_t epoch, const EtcdClient& other,
             std::vector<EtcdMember> members, bool replace) {
  const std::string url = EtcdDirectory::Url(Socket::kPeer, self);
  const auto own = std::ranges::find(members, url, &EtcdMember::peer_url);
  const State state = directory.Look();
  const std::string config = directory.Config();
  if (replace || state == State::kNone || !IsOf(config, self, epoch) || own == members.end()) {
    TRY(directory.Cancel());
    if (own != members.end()) {
      TRY(other.Remove(own->id));
    }
    TRY_ASSIGN(members, other.AddLearner(url));
    TRY(directory.Order(EtcdConfig(directory, self, epoch, members)));
  } else if (state == State::kNew) {
    // A new etcd starts only if its configuration lists exactly the current members, so keep that up to date.
    if (const std::string now = EtcdConfig(directory, self, epoch, members); now != config) {
      TRY(directory.Order(now));
    }
  } else if (own->learner) {
    if (const Status promoted = other.Promote(own->id); !promoted)
      return Fail(ErrorCode::kStale, "etcd is a learner, without a vote: " + promoted.error().message);
  } else {
    return Fail(ErrorCode::kStale, "etcd is not running, or is cut off: see the log of shoal-etcd");
  }
  return Fail(ErrorCode::kNotReady, "etcd is starting; if this lasts, check that it is not older than the others");
}

// Checks that the directory is not configured for another member, in whose name etcd would vote. If it is a copy of
// that member's directory, stops etcd; if it is shared with that member, fails with kBusy.
Status ExpectOwnConfig(const EtcdDirectory& directory, Member self, const Record& known) {
  const std::string config = directory.Config();
  for (const auto& [member, contact] : known.members) {
    if (member == self || !IsOf(config, member, EpochOf(known.term))) continue;
    if (config.contains(kPlaceKey) && !config.contains(PlaceOf(directory))) return directory.Cancel();
    return Fail(ErrorCode::kBusy, fmt::format("{} is the etcd of {}: give this metaserver its own, with --etcd-data",
                                              directory.path(), contact.name));
  }
  return {};
}

// Tests that the directory is writable. etcd writes only when roles change, so it would otherwise notice a failed or
// full disk just when its vote is needed.
Status ExpectWritable(const EtcdDirectory& directory) {
  const std::string path = directory.path() + "/etcd.probe";
  const std::array<uint8_t, 4096> block{};
  (void)RealFiles().Unlink(path);
  const Result<std::unique_ptr<DiskFile>> file = RealFiles().Open(path, Files::Mode::kCreate);
  const Status written = file ? (*file)->Write(0, block) : Fail(file.error());
  (void)RealFiles().Unlink(path);
  if (written || written.error().code == ErrorCode::kExists) return {};
  return Fail(ErrorCode::kIo, "etcd can't write: " + written.error().message);
}

// Returns whether the local etcd is running, belongs to this member, and has a vote.
Result<bool> IsVoter(const EtcdDirectory& directory, const EtcdClient& own, Member self, uint64_t epoch) {
  if (directory.Look() != State::kStarted || !IsOf(directory.Config(), self, epoch)) return false;
  const Result<EtcdMember> found = own.Self();
  if (!found || found->peer_url == EtcdDirectory::Url(Socket::kPeer, self)) return found && !found->learner;
  TRY(directory.Cancel());  // stop this etcd, as it runs on another member's data
  return false;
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
  TRY(directory.Order(EtcdConfig(directory, first.primary, EpochOf(first.term), {})));
  const EtcdClient etcd(directory, first.primary, kTendTime);
  Result<Record> made = Fail(ErrorCode::kTimeout, "shoal-etcd has not started it");
  for (const auto deadline = Now() + kFoundingTime; Now() < deadline; std::this_thread::sleep_for(kFoundingPause)) {
    if (directory.Look() != State::kStarted) continue;  // don't write yet: the etcd being replaced might answer
    made = etcd.Swap(first);
    if (made) return made;
  }
  return Fail(ErrorCode::kIo, "etcd does not start: see the log of shoal-etcd (" + made.error().message + ")");
}

Status TendEtcd(const EtcdDirectory& directory, Member self, const Record& known, bool replace) {
  TRY(ExpectSupervisor(directory));
  const uint64_t epoch = EpochOf(known.term);
  if (directory.Look() == State::kOrdered) return Fail(ErrorCode::kNotReady, "etcd is starting");
  TRY(ExpectOwnConfig(directory, self, known));
  TRY(ExpectWritable(directory));
  const EtcdClient own(directory, self, kTendTime);
  TRY_ASSIGN(const bool voter, IsVoter(directory, own, self, epoch));
  if (voter && TidyMembers(own, self, epoch)) return {};
  for (const auto& [member, contact] : known.members) {
    if (member == self) continue;
    const EtcdClient other(directory, member, kTendTime);
    Result<std::vector<EtcdMember>> members = TidyMembers(other, self, epoch);
    if (!members) continue;
    if (voter && own.Read(epoch)) return {};  // the local etcd works after all: a majority has just formed
    return Enter(directory, self, epoch, other, std::move(*members), replace);
  }
  if (voter) return {};  // a missing majority is reported elsewhere, when reading the record fails
  return Fail(ErrorCode::kUnavailable, directory.Look() == State::kNone
                                           ? "etcd has no data, and the others have no majority"
                                           : "etcd is not running, and the others have no majority");
}

Result<Record> RestoreRecord(const EtcdClient& etcd, const Record& known, Record found) {
  if (found.revision < known.revision) LogWarning("etcd has an older record than the metaservers: it gets theirs");
  for (int swaps = 0; found.revision < known.revision && swaps < kSwapsAtOnce; ++swaps) {
    Record next = known;
    next.revision = found.revision;
    TRY_ASSIGN(found, etcd.Swap(next));
  }
  return found;
}

}  // namespace shoal::meta::standby
