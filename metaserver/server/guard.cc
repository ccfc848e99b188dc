// The part of Guard that decides at startup whether to serve the data directory, join other metaservers or refuse.
#include "metaserver/server/guard.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/cluster/contact.h"
#include "common/daemon/server_main.h"
#include "common/os/timed_files.h"
#include "common/proto/standby.pb.h"
#include "common/rpc/client_key.h"
#include "metaserver/backup/find.h"
#include "metaserver/db/advice.h"
#include "metaserver/db/database.h"
#include "metaserver/db/state_db.h"
#include "metaserver/server/twin.h"
#include "metaserver/standby/etcd_directory.h"
#include "metaserver/standby/member_file.h"

namespace shoal::meta {
namespace {

// How long to listen for members of an existing cluster. Clients, chunkservers and standbys usually try to connect more
// than once a second.
constexpr Duration kListenTime = 1s;

bool IsRemainder(const std::string& name) {
  return name == "db" || name == "lock" || name == "standby" || name.starts_with(kSetAsidePrefix);
}

// Returns whether a data directory that has no metadata, and has the entries `names`, counts as empty. If it has other
// entries, the code that opens the directory reports the error.
bool CountsAsEmpty(const std::vector<std::string>& names) {
  return std::ranges::all_of(names, [](const std::string& name) {
    return IsRemainder(name) || name == "lost+found" || name.starts_with('.');
  });
}

bool Answers(const Neighbour& neighbour) { return !neighbour.cluster.empty(); }

std::vector<Address> Concat(std::vector<Address> first, const std::vector<Address>& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

}  // namespace

Status Guard::Prepare() {
  const std::string& data = options_.data_dir;
  options_.may_create = false;
  mark_ = LoadMark(options_);
  fellows_ = Members();
  founding_ = LoadFounding(files_, data);
  told_ = !options_.join.empty();
  // Ignore an operator's `init` or `adopt` request if it is older than the mark file, which is rewritten at each start.
  // Such a request is stale: it was left on the mount point under the data disk, or came back with a copy of the
  // directory.
  const bool asked = founding_.state == Founding::State::kInit || founding_.state == Founding::State::kAdopt;
  if (asked && mark_ && FoundingIsOlderThan(data, MarkPath(options_))) founding_ = {};
  if (standby::IsMember(files_, data)) {
    const Result<pb::MemberFile> member = standby::LoadMember(files_, data);
    TRY(member ? ExpectMarked(member->cluster_uuid()) : Status());
    return ExpectNoTwin(loop_, options_, rpc_, MemberStage::kStarting);
  }
  // A file system may be created after `shoal meta init`, and also if an earlier start was interrupted while creating
  // one.
  options_.may_create = founding_.state == Founding::State::kInit ||
                        (founding_.state == Founding::State::kUnconfirmed && founding_.cluster.empty() && !mark_);
  if (HasState(data, files_)) return PrepareWithState();
  TRY(MakeDirectories(files_, data));
  TRY_ASSIGN(const std::vector<std::string> names, files_.List(data));
  return CountsAsEmpty(names) ? PrepareEmpty(names) : Status();
}

// ---- a directory with the metadata of a metaserver without standbys ----

Status Guard::PrepareWithState() {
  if (founding_.state == Founding::State::kAdopt) options_.join.clear();
  const bool doubted =
      told_ || !Members().empty() || options_.meta.size() > 1 || founding_.state == Founding::State::kContested;
  if (!doubted || founding_.state == Founding::State::kAdopt) return {};
  const std::vector<Address> join = std::exchange(options_.join, {});
  Result<std::unique_ptr<Database>> database = Database::Open(options_);
  if (!database) return {};  // the normal startup reports this error
  if ((*database)->format().has_standbys) {
    options_.join = join;
    return {};
  }
  const std::string cluster = (*database)->cluster().uuid();
  const uint32_t incarnation = (*database)->life().incarnation();
  const bool unused = (*database)->last().inodes() == 1 && incarnation == 1;
  const uint64_t txn = (*database)->last().txn();
  database->reset();
  TRY(ExpectMarked(cluster));

  const bool contested = founding_.state == Founding::State::kContested && founding_.cluster == cluster;
  const std::vector<Address> others = Concat(join, contested ? options_.meta : Members());
  TRY_ASSIGN(Findings findings,
             Inquire(loop_, options_, Concat(others, options_.meta), contested ? kListenTime : Duration{0}));
  for (const Neighbour& other : findings.neighbours) {
    if (Supersedes(other, cluster, incarnation)) return Fail(OldCopy("the primary is at " + other.address.ToString()));
  }
  // Ignore metaservers that are listed only in the `meta` option: if one serves a different cluster, its file system
  // rather than this one may be the accidental one. But don't ignore them if this file system is itself suspected of
  // having been created by accident (`contested`).
  if (!contested)
    std::erase_if(findings.neighbours,
                  [&others](const Neighbour& one) { return std::ranges::count(others, one.address) == 0; });
  const auto is_real = [&cluster](const Neighbour& one) {
    return Answers(one) && one.cluster != cluster && one.has_standbys;
  };
  if (unused && std::ranges::any_of(findings.neighbours, is_real)) {
    TRY_ASSIGN(const std::string folder, SetAside(files_, options_.data_dir));
    LogWarning("the empty file system of cluster {} was moved to {}", cluster, folder);
    founding_ = {};
    return Join(findings);
  }
  if (contested) return Fail(Contested(founding_.why));
  TRY(ExpectAlone(cluster, incarnation, findings));
  // If the mark file (kept outside the data directory) lists standbys but this metadata has none, the metadata is an
  // old copy. The exception is metadata that is newer than the mark file: the metaserver may have continued without
  // standbys under a Shoal version that does not update that file.
  if (Members().empty() || incarnation > mark_->incarnation || (mark_->txn != 0 && txn > mark_->txn)) return {};
  return Fail(OldCopy("its mark says so"));
}

bool Guard::Supersedes(const Neighbour& other, const std::string& cluster, uint32_t incarnation) {
  return other.cluster == cluster && other.has_standbys && other.serves && other.incarnation >= incarnation;
}

Status Guard::ExpectAlone(const std::string& cluster, uint32_t incarnation, const Findings& findings) const {
  for (const Neighbour& other : findings.neighbours) {
    // A metaserver of this cluster that is not serving is no conflict. It may be a former standby that was down during
    // `standby disable`. Nor is one of another incarnation: the earlier stops when it sees the later.
    const bool yields = !other.serves || (!other.has_standbys && other.incarnation != incarnation);
    if (!Answers(other) || (other.cluster == cluster && yields)) continue;
    return Fail(ErrorCode::kWrongCluster,
                fmt::format("{0} has a file system of its own, cluster {1}, but the metaserver at {2} is one of "
                            "cluster {3}. To become its standby, {4}. To serve this one all the same: shoal meta "
                            "adopt --dir {5}, and take join out of the configuration",
                            options_.data_dir, cluster, other.address.ToString(), other.cluster,
                            standby::HowToJoinAgain(options_.data_dir), Quoted(options_.data_dir)));
  }
  return {};
}

Status Guard::ExpectMarked(const std::string& cluster) const {
  const bool asked = founding_.state == Founding::State::kInit || founding_.state == Founding::State::kAdopt;
  if (asked || !mark_ || !mark_->confirmed || mark_->cluster == cluster) return {};
  return Fail(
      ErrorCode::kWrongCluster,
      fmt::format("{0} belongs to cluster {1}, but this metaserver has served cluster {2} from there, so nothing "
                  "is served. Mount the right disk{3}. To serve cluster {1} from now on: shoal meta adopt --dir {4}",
                  options_.data_dir, cluster, mark_->cluster,
                  Members().empty() ? "" : ", or " + standby::HowToJoinAgain(options_.data_dir),
                  Quoted(options_.data_dir)));
}

// ---- an empty directory ----

Status Guard::PrepareEmpty(const std::vector<std::string>& names) {
  if (!mark_) mark_ = FindMarkOfAddress(options_);
  const bool told = told_, init = founding_.state == Founding::State::kInit && !told;
  if (init && options_.meta.empty() && Members().empty()) return {};
  TRY_ASSIGN(const Findings findings, Inquire(loop_, options_, Concat(options_.join, Concat(options_.meta, Members())),
                                              told || init || !Members().empty() ? Duration{0} : kListenTime));
  others_run_ = std::ranges::any_of(findings.neighbours, Answers);
  if (init && !others_run_) return {};
  if (founding_.state == Founding::State::kInit) {
    LogWarning("'shoal meta init' counts for nothing, as {}", told ? "join is set" : "another metaserver answers");
    options_.may_create = false;
    founding_ = {};
    TRY(SaveFounding(files_, options_.data_dir, founding_));
  }
  const std::string evidence = Evidence(names, findings);
  // Peers of an existing cluster have tried to connect. Record that cluster in the mark file, so that the next start
  // creates no new file system even if no peer connects then.
  if (!mark_ && !findings.visitors.empty()) {
    mark_ = Mark{.cluster = findings.visitors.front().cluster, .keys = KeyIds(options_.key)};
    if (!SaveMark(options_, *mark_)) (void)MakeDirectories(files_, options_.data_dir + "/db");
  }
  if (!told || mark_) joins_because_ = evidence;
  if (told || !Members().empty() || std::ranges::any_of(findings.neighbours, Answers)) return Join(findings);
  if (!evidence.empty()) {
    return Fail(ErrorCode::kNotFound, fmt::format("{} has no metadata, but {}, so nothing is served. {}",
                                                  options_.data_dir, evidence, WaysOut()));
  }
  options_.may_create = true;
  founding_ = {.state = Founding::State::kUnconfirmed};
  return SaveFounding(files_, options_.data_dir, founding_);
}

// Sets the `join` option to the metaservers that answered; fails if they belong to different clusters. If none
// answered, uses all known addresses, since those metaservers may be starting too.
Status Guard::Join(const Findings& findings) {
  std::vector<Neighbour> others = findings.neighbours;
  std::erase_if(others, [](const Neighbour& one) { return one.is_self; });
  if (std::ranges::any_of(others, Answers)) std::erase_if(others, std::not_fn(Answers));
  if (mark_ && std::ranges::count(others, mark_->cluster, &Neighbour::cluster) > 0)
    std::erase_if(others, [this](const Neighbour& one) { return one.cluster != mark_->cluster; });
  if (others.empty() && options_.join.empty()) {
    return Fail(ErrorCode::kNotFound, fmt::format("{} has no metadata, but {}, so nothing is served. {}",
                                                  options_.data_dir, joins_because_, WaysOut()));
  }
  if (!others.empty()) options_.join.clear();
  for (const Neighbour& other : others) {
    if (other.cluster != others.front().cluster)
      return Fail(TwoClusters(others.front().cluster, others.front().address, other.cluster, other.address));
    options_.join.push_back(other.address);
  }
  options_.may_create = false;
  LogInfo("{} has no metadata: joining the metaserver at {}", options_.data_dir, options_.join.front().ToString());
  TRY(SetAside(files_, options_.data_dir));  // moves an empty `db` out of the way
  return {};
}

// Returns a description of the evidence that a file system exists or may exist already, or "" if there is none.
std::string Guard::Evidence(const std::vector<std::string>& names, const Findings& findings) const {
  if (const auto other = std::ranges::find_if(findings.neighbours, Answers); other != findings.neighbours.end())
    return fmt::format("the metaserver at {} has this key and cluster {}", other->address.ToString(), other->cluster);
  if (!findings.visitors.empty()) return Describe(findings.visitors.front()) + " has come with this key";
  if (mark_) {
    return fmt::format("this metaserver has had {} (says its mark in {})",
                       mark_->cluster.empty() ? "a file system" : "cluster " + mark_->cluster, options_.mark_dir);
  }
  if (const auto left = std::ranges::find_if(names, IsRemainder); left != names.end() && !options_.may_create)
    return fmt::format("'{}' is left in it of a file system", Printable(*left));
  // An etcd configuration shows that this metaserver once had standbys. But the default etcd directory is shared by the
  // whole installation, so it counts only if this metaserver also uses the default key file.
  const bool own_etcd = options_.etcd_dir != standby::kEtcdDirectory || options_.key.file == kDefaultKey;
  if (own_etcd && !options_.etcd_dir.empty() && !standby::EtcdDirectory(options_.etcd_dir).Config().empty())
    return fmt::format("it was one of several metaservers (says {})", options_.etcd_dir);
  TimedFiles backups(files_, options_.backup_dir, kLookAtBackups);
  if (!options_.backup_dir.empty() &&
      !FindBackups(backups, options_.backup_dir, "").value_or(std::vector<FoundBackup>()).empty())
    return fmt::format("{} has backups of a file system", options_.backup_dir);
  // If several metaservers are configured and none has a file system yet, only the first in the list may create one.
  const std::vector<Neighbour>& named = findings.neighbours;
  // Whether `one` is a different metaserver from the first in the list. A loopback address that leads to this process
  // may be an alias of the first, and so does not count.
  const auto is_another = [&named](const Neighbour& one) {
    return &one != &named.front() &&
           !(one.is_self && IsLoopback(one.address.host) && !IsLoopback(named.front().address.host));
  };
  if (named.empty() || named.front().is_self) return {};
  if (IsLoopback(named.front().address.host) && std::ranges::none_of(named, is_another)) return {};
  return fmt::format("{} is named as the cluster's first metaserver, and neither answers nor leads to this one",
                     named.front().address.ToString());
}

std::vector<Address> Guard::Members() const {
  std::vector<Address> addresses;
  if (!mark_) return addresses;
  for (const std::string& text : mark_->members) {
    if (const Result<Address> address = Address::Parse(text, kMetaPort)) addresses.push_back(*address);
  }
  return addresses;
}

// ---- error messages for operators ----

std::string Guard::HowToGetBack() const {
  return fmt::format("{}; or take the one that the chunkservers keep: shoal meta restore --from-cluster --to {}{}",
                     NameBackup(HowToRestore(options_.data_dir + "/db"), files_, options_.backup_dir),
                     Quoted(options_.data_dir),
                     files_.Exists(options_.data_dir + "/db").value_or(false) ? " --move-aside" : "");
}

std::string Guard::WaysOut() const {
  if (others_run_)
    return "If its disk is not mounted, mount it. Else start the other metaservers, and this one joins them; to see "
           "which serves: shoal meta standby status";
  return fmt::format(
      "If its disk is not mounted, mount it. If there are other metaservers, start them, and this one joins them (name "
      "them with --join if the key file does not). If the metadata is lost, {}. For a first start, or to start anew "
      "with an empty file system{}: shoal meta init --dir {}",
      HowToGetBack(), told_ ? ", take join away, and run" : "", Quoted(options_.data_dir));
}

Error Guard::OldIncarnation(const std::string& who, uint32_t newer) const {
  return {
      ErrorCode::kOldIncarnation,
      fmt::format("{} knows incarnation {} of the metadata, but {} has the older incarnation {}: it was replaced or "
                  "restored elsewhere, so nothing is served from it. Copy the 'meta' lines of a working server's "
                  "key file into this machine's. Then turn this metaserver off (systemctl disable --now "
                  "shoal-metaserver); or, to make it a standby, {}",
                  who, newer, options_.data_dir, rpc_.incarnation.load(), standby::HowToJoinAgain(options_.data_dir))};
}

Error Guard::OldCopy(const std::string& why) const {
  return {
      ErrorCode::kStale,
      fmt::format("{} is a copy from before this metaserver was one of several ({}), so nothing is served from it. "
                  "Only if standbys were disabled since, and this is the newest metadata: shoal meta adopt --dir {}. "
                  "To go on with the others, {}",
                  options_.data_dir, why, Quoted(options_.data_dir), standby::HowToJoinAgain(options_.data_dir))};
}

Error Guard::Contested(const std::string& why) const {
  return {ErrorCode::kWrongCluster,
          fmt::format("the file system in {} is new and empty, but {} has come with this key, so nothing is served. If "
                      "the disk with the metadata is not mounted, mount it. If the metadata is lost, {}. To start anew "
                      "with this empty one: shoal meta adopt --dir {}",
                      options_.data_dir, why, HowToGetBack(), Quoted(options_.data_dir))};
}

Error Guard::Explain(Error error) const {
  if (joins_because_.empty() || standby::IsMember(files_, options_.data_dir)) return error;
  error.message = fmt::format("{} has no metadata, but {}, so nothing is served, and joining has failed ({}). {}",
                              options_.data_dir, joins_because_, error.message, WaysOut());
  return error;
}

}  // namespace shoal::meta
