#include "metaserver/survey/health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <unordered_map>

#include "common/base/clock.h"
#include "common/base/ini.h"
#include "common/base/printable.h"
#include "common/cluster/certainty.h"
#include "common/cluster/contact.h"
#include "common/cluster/fill.h"
#include "common/cluster/states.h"
#include "common/daemon/config.h"
#include "common/proto/check.pb.h"
#include "common/report/areas.h"
#include "common/report/causes.h"
#include "common/report/impairment.h"
#include "common/report/policy.h"
#include "common/report/server_list.h"
#include "common/report/standbys.h"
#include "metaserver/registry/server_word.h"
#include "metaserver/txn/expiry_clock.h"

namespace shoal::meta {
namespace {

constexpr uint64_t kNearlyFullPercent = 95;
constexpr Duration kPurgeShown = 1h;
// A standby metaserver that has been silent for longer than this is reported as down, rather than as running but
// unreachable.
constexpr uint64_t kHeardWithinMs = 1500;
constexpr std::string_view kMendImpaired = "mend the impaired chunkserver: shoal health SERVER_IMPAIRED";

std::string Count(uint64_t n, std::string_view one) { return fmt::format("{} {}{}", n, one, n == 1 ? "" : "s"); }

// Returns a message suffix such as ": /a, /b (to list all: shoal fsck)", with up to three files whose state is
// `safety`. Returns "" if `status` lists none.
std::string SomeNames(const pb::ClusterStatusResponse& status, pb::Safety safety) {
  constexpr int kShown = 3;
  std::string names;
  int shown = 0;
  for (const auto& file : status.troubled()) {
    if (file.safety() != safety || shown == kShown) continue;
    ++shown;
    names += (names.empty() ? ": " : ", ") +
             (file.path().empty() ? fmt::format("inode {:#x}", file.inode()) : "/" + Printable(file.path()));
  }
  return names.empty() ? "" : names + " (to list all: shoal fsck)";
}

// Collects the findings of one health check of the cluster. Take returns them with the most severe first.
class Checks {
 public:
  void Add(std::string_view code, std::string text, std::string next = {}) {
    const HealthCode* known = FindHealthCode(code);
    CHECK(known);
    pb::HealthCheck check;
    check.set_code(code.data(), code.size());
    check.set_severity(known->severity);
    check.set_text(std::move(text));
    check.set_next(std::move(next));
    all_.push_back(std::move(check));
  }
  std::vector<pb::HealthCheck> Take() {
    std::ranges::stable_sort(all_, std::ranges::greater(), &pb::HealthCheck::severity);
    return std::move(all_);
  }

 private:
  std::vector<pb::HealthCheck> all_;
};

// Indexes the chunkservers of a status report by name, to handle servers that have the same name.
class Namesakes {
 public:
  explicit Namesakes(const pb::ClusterStatusResponse& status) {
    for (const auto& server : status.servers()) {
      Uses& uses = by_name_[server.name()];
      ++uses.count;
      uses.live |= StateIn(server) == ServerState::kLive;
    }
  }
  std::string WordFor(uint32_t id, const std::string& name) const {
    // The server names that a command could confuse with this server's name or number.
    std::vector<std::string> names(UsesOf(name).count, name);
    for (std::string number = std::to_string(id); UsesOf(number).count > 0; number.insert(0, "0")) {
      if (number != name) names.push_back(number);
    }
    return ServerWord(id, name, names);
  }
  // Returns true if `server` is not live while another server with the same name is, as after its disks were replaced.
  bool IsSuperseded(const pb::ServerStatus& server) const {
    return StateIn(server) != ServerState::kLive && UsesOf(server.name()).live;
  }

 private:
  struct Uses {
    size_t count = 0;
    bool live = false;
  };
  Uses UsesOf(std::string_view name) const {
    const auto found = by_name_.find(name);
    return found == by_name_.end() ? Uses() : found->second;
  }
  std::unordered_map<std::string_view, Uses> by_name_;
};

bool HasHungDisk(const pb::ServerStatus& server) { return DisksIn(server, DiskCondition::kHung) > 0; }

// Returns the advice "start a, b again" for the chunkservers that are down and that a restart can help. If there are
// none, returns advice about a hung disk or a slow or unreachable server, if there is one, or else `otherwise`.
std::string StartAgain(const pb::ClusterStatusResponse& status, std::string_view otherwise = {}) {
  const Namesakes namesakes(status);
  std::vector<std::string> names;
  for (const auto& server : status.servers()) {
    if (StateIn(server) == ServerState::kLive || namesakes.IsSuperseded(server)) continue;
    if (HasHungDisk(server)) otherwise = "see to the disk that hangs: shoal health DISK_HUNG";
    else if (!server.impairment().empty()) otherwise = kMendImpaired;
    else names.push_back(server.name());
  }
  if (names.empty()) return std::string(otherwise);
  return fmt::format("start {} again", FirstOf(names, 5));
}

bool HasFailed(const pb::ServerStatus& server) {
  return DisksOf(server) > 0 && DisksIn(server, DiskCondition::kFailed) == DisksOf(server);
}

// Returns true if enough chunkservers are live for a write, but too few of them have free space.
bool IsFull(const pb::ClusterStatusResponse& status) {
  uint32_t live = 0, full = 0;
  for (const auto& server : status.servers()) {
    if (StateIn(server) != ServerState::kLive || HasFailed(server)) continue;
    ++live;
    full += DisksIn(server, DiskCondition::kFull) > 0 && DisksIn(server, DiskCondition::kOk) == 0;
  }
  const uint32_t needed = std::max(1u, status.min_copies());
  return live >= needed && live - full < needed;
}

// Returns the commands that open the port of `address` (HOST:PORT) in a firewall.
std::string OpeningAt(const std::string& address) { return OpeningOf(address.substr(address.rfind(':') + 1)); }

std::string NextForImpaired(const pb::ServerStatus& server, Impairment impairment) {
  switch (impairment) {
    case Impairment::kUnreachable:
      return OpeningAt(server.address()) + "; if the port is open, restart the chunkserver";
    case Impairment::kLargePacketsLost:
      return "give its network card the MTU of its switch and of the other machines (ip link)";
    case Impairment::kNoOutbound: return "let its firewall pass outgoing connections to the other chunkservers";
    case Impairment::kTransfersStall:
      return "look for a firewall, proxy or tunnel that limits its connections, and check its network card (ethtool -S)";
    case Impairment::kCrashLoop:
      return "find the cause in the chunkserver's log and the kernel's (journalctl), and then restart the chunkserver";
    case Impairment::kSlowDisk:
      return "find the disk in the chunkserver's log ('slow request'), and read the kernel's log";
    default: return "check the speed and the errors of its network link (ethtool, ip -s link), and the machine's load";
  }
}

void CheckImpaired(const pb::ServerStatus& server, Impairment impairment, Checks& checks) {
  const char* const state = StateIn(server) == ServerState::kLive ? "is used only where it is needed" : "is left out";
  if (server.probation_ms() > 0) {
    const auto left = std::chrono::ceil<std::chrono::seconds>(std::chrono::milliseconds(server.probation_ms()));
    return checks.Add("SERVER_IMPAIRED",
                      fmt::format("{} ({}) has only just healed, and {}", server.name(), server.address(), state),
                      fmt::format("wait {}, or restart it; to see what was wrong: shoal events", FormatDuration(left)));
  }
  checks.Add("SERVER_IMPAIRED",
             fmt::format("{} ({}) {}, and {}", server.name(), server.address(), ImpairmentText(impairment), state),
             fmt::format("on {}: {}", server.name(), NextForImpaired(server, impairment)));
}

// Reports a chunkserver that is not live. `last` means that no chunkserver is live, in which case a server that is
// simply down gets no advice to remove it.
void CheckAway(const Namesakes& namesakes, const pb::ServerStatus& server, bool last, Checks& checks) {
  const std::string &name = server.name(), word = namesakes.WordFor(server.id(), name);
  if (namesakes.IsSuperseded(server)) {
    return checks.Add("SERVER_AWAY",
                      fmt::format("{} (number {}) is down, and a chunkserver with other data directories has its name",
                                  name, server.id()),
                      "start it with its own directories; if they are gone for good: shoal remove " + word);
  }
  std::string is = "down",
              next = last ? "start it again" : "start it again; if it is gone for good: shoal remove " + word;
  if (StateIn(server) == ServerState::kMaintenance) {
    is = "down for maintenance; its chunks are not copied elsewhere";
    next = fmt::format("start it again, or end its maintenance: shoal maintenance {} --end", word);
  } else if (HasHungDisk(server)) {
    is = "out of service, as a disk hangs";
    next = "if it still runs, it returns as soon as the disk answers; otherwise start it again";
  } else if (StateIn(server) == ServerState::kSuspect) {
    is = "not responding";
    next = "if it does not return within seconds, restart it; if it is gone for good: shoal remove " + word;
  }
  checks.Add("SERVER_AWAY", fmt::format("{} ({}) is {}", name, server.address(), is), std::move(next));
}

// Warns that files may be unreadable because their reachable replicas may be outdated ("suspect"). Only the
// chunkservers know which replicas those are. So warn if the servers with suspect replicas and the servers that are
// down could together hold all copies of a chunk. If none is down, warn only if some chunks are unreadable.
void CheckOldCopies(const pb::ClusterStatusResponse& status, Checks& checks) {
  uint32_t with_suspects = 0, down = 0;
  std::string remove;
  for (const auto& server : status.servers()) {
    if (StateIn(server) == ServerState::kLive) {
      with_suspects += server.disks_left_out().with_suspects() > 0 ||
                       std::ranges::any_of(server.disks(), [](const auto& disk) { return disk.suspects() > 0; });
    } else if (down++ == 0) {
      remove = "shoal remove " + Namesakes(status).WordFor(server.id(), server.name()) + " --force";
    }
  }
  const bool unreadable = status.chunks_unavailable() + status.chunks_lost() > 0;
  if (unreadable && status.chunks_outdated() > 0) {
    checks.Add(
        "OLD_COPY_WAITS", "files are unreadable: their copies may be old, and no better ones are known",
        "if a disk was replaced by an older copy, put the newer one back; only if that is gone for good, and its newer bytes are given up: shoal scrub --accept-old");
  } else if (unreadable && with_suspects > 0 && down == 0) {
    checks.Add(
        "OLD_COPY_WAITS", "files are unreadable: their copies in reach may be old, and the others are missing",
        "mount the missing disks, and restart their chunkservers; only if those disks are gone for good, and their newer bytes are given up: replace them, then run shoal scrub --accept-old");
  }
  if (with_suspects == 0 || down == 0 || with_suspects + down < status.default_copies()) return;
  checks.Add("OLD_COPY_WAITS", "files may be unreadable: their live copies may be old, and the others are down",
             StartAgain(status, "start the chunkservers that are down") +
                 "; only if a server is gone for good, and its newer bytes are given up: " + remove);
}

void CheckCount(const pb::ClusterStatusResponse& status, uint32_t live, Checks& checks) {
  const auto working = static_cast<uint32_t>(std::ranges::count_if(status.servers(), [](const auto& server) {
    return StateIn(server) == ServerState::kLive && !HasFailed(server);
  }));
  if (live == 0) {
    const std::string start = StartAgain(status);
    checks.Add("NO_SERVERS", "no chunkserver is running",
               start.empty() ? "" : start + "; if the metaserver has a new address, restart those that run");
  } else if (live < status.min_copies()) {
    checks.Add("WRITES_WAIT",
               fmt::format("{} running, but writes need {} copies", Count(live, "chunkserver"), status.min_copies()),
               StartAgain(status));
  } else if (working < status.min_copies()) {
    checks.Add("WRITES_WAIT",
               fmt::format("{} with a disk that works, but writes need {} copies", Count(working, "chunkserver"),
                           status.min_copies()),
               StartAgain(status, "repair or replace the failed disks, and restart their chunkservers"));
  } else if (live < status.default_copies()) {
    checks.Add(
        "FEW_SERVERS",
        fmt::format("{} running, but files should have {} copies", Count(live, "chunkserver"), status.default_copies()),
        StartAgain(status,
                   fmt::format("add a chunkserver, or ask for fewer copies: shoal replicas set {} shoal:/ --recursive",
                               live)));
  }
}

std::string_view CodeFor(const pb::DiskStatus& troubled) {
  if (StateIn(troubled) == DiskCondition::kHung) return "DISK_HUNG";
  return StateIn(troubled) == DiskCondition::kFailed ? "DISK_FAILED" : "DISK_FULL";
}

void CheckDisksLeftOut(const pb::ClusterStatusResponse& status, bool all_full, const std::string& next_for_old,
                       Checks& checks) {
  uint64_t failed = 0, hung = 0, full = 0, old = 0;
  for (const auto& server : status.servers()) {
    const pb::DiskCounts& disks = server.disks_left_out();
    failed += disks.failed();
    hung += disks.hung();
    full += disks.full();
    if (StateIn(server) == ServerState::kLive) old += disks.with_suspects();
  }
  auto text = [](uint64_t disks, std::string_view state) {
    return fmt::format("{} {} {}; to list all disks: shoal servers --all", Count(disks, "more disk"),
                       disks == 1 ? "is" : "are", state);
  };
  if (failed) checks.Add("DISK_FAILED", text(failed, "failed"));
  if (hung) checks.Add("DISK_HUNG", text(hung, "hung"));
  if (full && !all_full) checks.Add("DISK_FULL", text(full, "full"));
  if (old) checks.Add("OLD_COPY", Count(old, "more disk") + " with replicas that may be old", next_for_old);
}

void CheckServers(const pb::ClusterStatusResponse& status, Checks& checks) {
  const bool full = IsFull(status);
  const auto live = static_cast<uint32_t>(std::ranges::count_if(
      status.servers(), [](const auto& server) { return StateIn(server) == ServerState::kLive; }));
  const Namesakes namesakes(status);
  const std::string next_for_old = StartAgain(status, "wait; to see what was found: shoal events");
  bool other_version = false;
  for (const auto& server : status.servers()) {
    const Impairment impairment = FromWord<Impairment>(server.impairment()).value_or(Impairment::kNone);
    if (impairment != Impairment::kNone && !HasHungDisk(server)) CheckImpaired(server, impairment, checks);
    else if (StateIn(server) == ServerState::kLive)
      other_version |= !server.version().empty() && server.version() != status.version();
    else CheckAway(namesakes, server, live == 0, checks);
    for (const auto& disk : server.disks()) {
      if (disk.suspects() > 0 && StateIn(server) == ServerState::kLive) {
        checks.Add("OLD_COPY",
                   fmt::format("disk {}:{} has {} that may be old, and must be compared with other copies",
                               server.name(), disk.path(), Count(disk.suspects(), "replica")),
                   next_for_old);
      }
      if (StateIn(disk) == DiskCondition::kOk || disk.state().empty() ||
          (full && StateIn(disk) == DiskCondition::kFull && disk.reason().empty()))
        continue;
      checks.Add(CodeFor(disk), fmt::format("disk {}:{} is {}{}", server.name(), disk.path(), disk.state(),
                                            disk.reason().empty() ? "" : ": " + disk.reason()));
    }
  }
  CheckDisksLeftOut(status, full, next_for_old, checks);
  CheckOldCopies(status, checks);
  CheckCount(status, live, checks);
  if (other_version) checks.Add("VERSIONS_DIFFER", "some servers do not run version " + status.version());
}

// Returns `status` with each server in state "suspect" shown as live. After a restore of the metadata, running servers
// have that state until all have reported their chunks, although nothing is wrong with them.
pb::ClusterStatusResponse WithHeldServersLive(pb::ClusterStatusResponse status) {
  for (pb::ServerStatus& server : *status.mutable_servers()) {
    if (StateIn(server) == ServerState::kSuspect) server.set_state(WordOf(ServerState::kLive));
  }
  return status;
}

// Returns advice for freeing space when snapshots or the trash keep deleted files, since deleting those files frees
// nothing. Returns "" if the default advice applies.
std::string NextForSpace(const pb::AreasOverview& areas) {
  std::string next;
  if (areas.snapshots() > 0) {
    next = fmt::format(
        "delete snapshots, which keep deleted files and hold {} now ('shoal snapshot delete DIR NAME'; 'shoal status' shows where), ",
        FormatSize(areas.snapshot_bytes()));
  }
  if (areas.trash_bytes() > 0)
    next += fmt::format("empty the trash, which holds {} ('shoal trash empty DIR'), ", FormatSize(areas.trash_bytes()));
  return next.empty() ? next : next + "remove files that nothing else keeps, or add a chunkserver";
}

void CheckFill(const pb::Overview& overview, Checks& checks) {
  const pb::ClusterStatusResponse& status = overview.status();
  const uint64_t capacity = status.capacity_bytes(), filled = FilledBytes(status);
  std::string next = NextForSpace(overview.areas());
  if (status.used_bytes() < filled / 2 && filled > capacity / 2)
    next =
        "most of the space is taken by files that are not Shoal's: move those off the chunkservers' disks, or add a chunkserver";
  if (IsFull(status)) {
    checks.Add("FULL", "the file system is full: writes fail", next);
  } else if (capacity && filled > capacity / 100 * kNearlyFullPercent) {
    checks.Add("NEARLY_FULL", fmt::format("{} % of the cluster's space is used", filled * 100 / capacity), next);
  }
}

// Returns advice for repairing a broken network path to a chunkserver: what to do, and on which machine.
std::string WhatMends(const pb::BrokenPath& path) {
  // A path without a reason means that the chunkserver has a loopback address.
  if (path.why().empty()) {
    return fmt::format(
        "on {}: name the metaserver by an address that other machines can use (meta = in /etc/shoal/chunkserver.conf, or shoal key create --meta), and restart the chunkserver",
        path.to());
  }
  if (static_cast<ErrorReason>(path.reason()) == ErrorReason::kLargePacketsLost)
    return fmt::format("use the same MTU on {}, {} and the switches between them (ip link)", path.from(), path.to());
  // The error does not point to a firewall, so the chunkserver probably advertises an address that leads somewhere
  // else.
  if (!MayBeFirewall(static_cast<ErrorReason>(path.reason()))) {
    return fmt::format("on {}: set advertise = in /etc/shoal/chunkserver.conf to the address at which others find it",
                       path.to());
  }
  return fmt::format("on {}: {}", path.to(), OpeningAt(path.address()));
}

// Adds one UNREACHABLE finding for each chunkserver to which others can't connect, naming the first few of them.
void CheckPaths(const pb::ClusterStatusResponse& status, Checks& checks) {
  constexpr size_t kNamed = 3;
  std::map<std::string, std::vector<const pb::BrokenPath*>> by_server;
  for (const pb::BrokenPath& path : status.broken_paths()) by_server[path.to()].push_back(&path);
  for (const auto& [server, paths] : by_server) {
    std::string from;
    for (size_t i = 0; i < std::min(paths.size(), kNamed); ++i) {
      const pb::BrokenPath& path = *paths[i];
      from += (from.empty() ? "" : ", ") + path.from();
      if (!path.from_host().empty()) from += " (" + path.from_host() + ")";
    }
    uint64_t more = paths.size() - std::min(paths.size(), kNamed);
    for (const pb::BrokenPath* path : paths) more += path->more();
    if (more > 0) from += fmt::format(" and {} more", more);
    const pb::BrokenPath& first = *paths.front();
    checks.Add("UNREACHABLE",
               fmt::format("{} can't connect to chunkserver {} at {}{}", from, server, first.address(),
                           first.why().empty() ? "" : ": " + first.why()),
               WhatMends(first));
  }
}

// Returns advice on how under-replicated chunks will get their missing copies, or what the operator must do for that.
std::string NextForShort(const pb::Overview& overview) {
  if (overview.recovery().left() > 0) return "wait: the copies are being made; to see how far: shoal status --watch";
  const bool parts = AreShortOfParts(overview);
  if (overview.awaited().empty()) {
    if (std::ranges::any_of(overview.status().servers(),
                            [](const auto& server) { return !server.impairment().empty(); }))
      return StartAgain(overview.status(), kMendImpaired);
    if (!parts) return StartAgain(overview.status());
    const std::string start = StartAgain(overview.status());
    if (start.empty()) return "free some space, or add a machine";
    return start + ", or add a machine; to narrow the code instead, run for each that is down: shoal drain SERVER";
  }
  if (LacksSpareServer(overview))
    return StartAgain(overview.status(), "wait") +
           ", or add a chunkserver: each one that runs has a copy or part already";
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(std::chrono::milliseconds(overview.repair_in_ms()));
  return fmt::format("{}; otherwise the copies are made elsewhere{}{}", StartAgain(overview.status(), "wait"),
                     seconds.count() > 0 ? " in " + FormatDuration(seconds) : "",
                     parts ? ", and the parts too, if there is a spare machine" : "");
}

std::string NextForLost(const pb::AreasOverview& areas) {
  if (areas.snapshots() == 0 && areas.trash_names() == 0) return "";
  return fmt::format(
      "{}; those in the trash or in snapshots are reported until 'shoal trash empty' or 'shoal snapshot delete'",
      FindHealthCode("CHUNKS_LOST")->next);
}

// Reports failed scheduled snapshots, quotas, and files purged early from the trash. A full quota is not a fault of the
// cluster, since any user can set one and reach it.
void CheckAreaHealth(const pb::AreasOverview& areas, Checks& checks) {
  for (const pb::AreaInfo& area : areas.listed()) {
    const std::string path = Printable(area.path());
    if (!area.schedule_failure().empty())
      checks.Add("SNAPSHOT_FAILED",
                 fmt::format("no snapshot of {} was taken: {}", path, Printable(area.schedule_failure())));
    for (const pb::OwnerUsage& owner : area.owners()) {
      if (!IsOwnerNear(owner)) continue;
      checks.Add("OWNER_QUOTA_NEAR",
                 fmt::format("{} {} has {} in {}", OwnerKindName(owner), owner.owner(), OwnerText(owner), path));
    }
    if (!IsQuotaNear(area)) continue;
    const bool reached = QuotaFill(area) >= 1;
    std::string text = fmt::format("{} has {}", path, QuotaText(area));
    if (!reached && area.has_full_in_ns())
      text += "; at the recent rate it is full in " +
              FormatDuration(std::chrono::ceil<std::chrono::minutes>(Duration(area.full_in_ns())));
    checks.Add(reached ? "QUOTA_REACHED" : "QUOTA_NEAR", std::move(text));
  }
  if (areas.failed_left_out())
    checks.Add("SNAPSHOT_FAILED", fmt::format("and {} more; to list them: shoal events", areas.failed_left_out()));
  if (areas.near_left_out())
    checks.Add("QUOTA_NEAR", fmt::format("{} near or at the limit", Count(areas.near_left_out(), "more quota")));
  if (const Duration age(WallClock() - areas.purged_early_ns()); age < kPurgeShown) {
    checks.Add("TRASH_PURGED", fmt::format("files have left the trash early for lack of space, last {} ago",
                                           FormatDuration(std::chrono::ceil<std::chrono::seconds>(age))));
  }
}

void CheckChunks(const pb::Overview& overview, Checks& checks) {
  const pb::ClusterStatusResponse& status = overview.status();
  const bool unreadable_parts =
      std::ranges::any_of(overview.parts(), [](const auto& n) { return n.present() < n.k(); });
  if (!status.not_known().empty()) checks.Add(kNotKnownCode, status.not_known());
  const std::string at_least = status.more_files() ? "at least " : "";
  if (status.chunks_lost()) {
    const bool disk_failed = std::ranges::any_of(status.servers(), [](const auto& server) {
      return std::ranges::any_of(server.disks(), [](const auto& d) { return StateIn(d) == DiskCondition::kFailed; });
    });
    checks.Add(
        "CHUNKS_LOST",
        fmt::format("{} of {} lost, with no good copy{} left{}{}", Count(status.chunks_lost(), "chunk"),
                    at_least + Count(status.files_lost(), "file"), overview.parts().empty() ? "" : " or too few parts",
                    disk_failed ? " on a working disk" : "", SomeNames(status, pb::LOST)),
        NextForLost(overview.areas()));
  }
  if (status.chunks_mixed()) {
    const bool only_these = status.chunks_unavailable() <= status.chunks_mixed();
    checks.Add("FILES_MIXED", "files that were overwritten after the restored backup can't be read" +
                                  (only_these ? SomeNames(status, pb::UNAVAILABLE) : ""));
  }
  if (status.chunks_unavailable() > status.chunks_mixed()) {
    const bool all_live =
        std::ranges::all_of(status.servers(), [](const auto& s) { return StateIn(s) == ServerState::kLive; });
    checks.Add(
        "CHUNKS_UNAVAILABLE",
        fmt::format("{} of {} unavailable, with {}{}", Count(status.chunks_unavailable(), "chunk"),
                    at_least + Count(status.files_unavailable(), "file"),
                    unreadable_parts ? "all good copies or too many parts damaged or out of reach"
                    : all_live       ? "no copy that is known to be good and current"
                                     : "good copies only on servers that are down",
                    SomeNames(status, pb::UNAVAILABLE)),
        StartAgain(status,
                   all_live ? "bring back failed or missing disks; to see what a file waits for: shoal why PATH" : ""));
  }
  if (status.chunks_short()) {
    checks.Add("CHUNKS_SHORT",
               fmt::format("{} with fewer copies{} than wanted", Count(status.chunks_short(), "chunk"),
                           AreShortOfParts(overview) ? " or parts" : ""),
               NextForShort(overview));
  }
}

// Returns true if an operator must act before the waiting chunks can follow their storage policy. Waits for other
// reasons are intended, are retried automatically, or have their own health checks.
bool NeedsOperator(const pb::PolicyWait& wait) {
  return wait.reason() == pb::PolicyWait::NO_ROOM || wait.reason() == pb::PolicyWait::TOO_FEW_MACHINES;
}

void CheckPolicies(const pb::Overview& overview, Checks& checks) {
  const pb::PolicyOverview& policies = overview.policies();
  if (overview.crowded_chunks()) {
    checks.Add("PARTS_CROWDED",
               Count(overview.crowded_chunks(), "chunk") + " with too many parts on one machine or in one rack");
  }
  for (const pb::PolicyWait& wait : policies.waits()) {
    if (!NeedsOperator(wait)) continue;
    checks.Add("POLICY_STUCK",
               fmt::format("{} can't follow the policy: {}", Count(wait.chunks(), "chunk"), wait.text()), wait.next());
  }
  for (const pb::PolicyOverview::FullClass& full : policies.full_classes()) {
    checks.Add("CLASS_FULL",
               fmt::format("class {} has used {} of {}, and has nothing left to move; small files take {}",
                           Printable(full.name()), FormatSize(full.used_bytes()), FormatSize(full.capacity_bytes()),
                           FormatSize(full.small_bytes())));
  }
  if (policies.paused()) checks.Add("POLICY_PAUSED", "policies are paused: nothing is coded, or moved between classes");
}

void CheckBalance(const pb::ClusterStatusResponse& status, const pb::RebalanceResponse& balance, Checks& checks) {
  const Namesakes namesakes(status);
  std::string draining;
  for (const auto& server : balance.servers()) {
    for (const pb::DrainingDisk& disk : server.draining_disks()) {
      const std::string name = server.name() + ":" + disk.path();
      if (!disk.obstacle().empty()) {
        checks.Add("DRAIN_STUCK", fmt::format("disk {} can't be drained: {}", name, disk.obstacle()),
                   "remove that cause, or put the disk back into use: shoal undrain " +
                       Quoted(fmt::format("{}:{}", server.id(), disk.path())));
      } else if (disk.replicas() > 0) {
        checks.Add("DRAINING",
                   fmt::format("disk {} is being drained: {} left", name, Count(disk.replicas(), "replica")));
      }
    }
    if (StateIn(server) == DrainState::kDraining) {
      checks.Add("DRAINING",
                 fmt::format("{} is being drained: {} left", server.name(), Count(server.replicas(), "replica")));
      draining = namesakes.WordFor(server.id(), server.name());
    }
    if (StateIn(server) == DrainState::kDrained)
      checks.Add("DRAINING", fmt::format("{} is empty and can be removed", server.name()),
                 "stop it, then run: shoal remove " + namesakes.WordFor(server.id(), server.name()));
  }
  if (StateIn(balance) == BalancerState::kStuck) {
    checks.Add("DRAIN_STUCK", balance.reason(),
               draining.empty()
                   ? ""
                   : fmt::format("{1}, or put {0} back into use: shoal undrain {0}", draining,
                                 balance.reason().contains("shoal fsck") ? "remove that cause" : "add a chunkserver"));
  }
  if (StateIn(balance) == BalancerState::kStopped)
    checks.Add("REBALANCE_STOPPED", "rebalancing is stopped: no chunks move to new servers, or off draining ones");
}

// Returns advice on how to make the file system writable again. Returns "" for other causes, such as a failed disk, for
// which the default advice applies.
std::string NextForReadOnly(const Error& why) {
  const ErrorReason reason = why.reason;
  if (why.code == ErrorCode::kOldIncarnation)
    return "stop this metaserver, and start the one with the newest metadata; if that is lost, restore a backup";
  if (reason == ErrorReason::kSetByOperator) return "shoal mode normal";
  return reason == ErrorReason::kMetadataDiskFull ? "free some space on the metaserver's disk" : "";
}

void CheckMetadata(const pb::Overview& overview, Checks& checks) {
  for (const std::string& damage : overview.metadata_scrub().damage())
    checks.Add("METADATA_DAMAGED", damage, overview.metadata_scrub().next());
  const pb::BackupState& backups = overview.backups();
  const std::string newest =
      backups.newest_ns()
          ? "the newest backup is " +
                FormatDuration(std::chrono::seconds((WallClock() - backups.newest_ns()) / 1'000'000'000)) + " old"
          : "there is no backup in " + backups.directory();
  if (backups.failed_ns()) {
    checks.Add("BACKUP_FAILED", fmt::format("the metadata could not be backed up: {}; {}", backups.failure(), newest));
  } else if (backups.late()) {
    checks.Add("BACKUP_LATE", newest);
  }
  if (overview.cluster_backup().late())
    checks.Add("CLUSTER_BACKUP_LATE",
               "the metadata can't be backed up to enough chunkservers: " + overview.cluster_backup().failure());
}

void CheckMember(const pb::MemberStatus& member, const std::string& version, Checks& checks) {
  const std::string& name = member.member().name();
  const pb::MemberCondition& condition = member.condition();
  if (member.state() == pb::MemberStatus::AWAY) {
    if (!condition.version().empty() && member.silent_ms() < kHeardWithinMs) {
      const std::string& address = member.member().address();
      return checks.Add(
          "METASERVER_AWAY", fmt::format("standby {} runs, but does not answer at {}", name, address),
          fmt::format(
              "if it has a new address: shoal meta standby readdress ADDRESS; if a clone has taken its place, on the clone: systemctl disable --now shoal-metaserver shoal-chunkserver; otherwise open the port on {}: {}",
              name, OpeningAt(address)));
    }
    return checks.Add(
        "METASERVER_AWAY", fmt::format("standby {} ({}) is down", name, member.member().address()),
        "start it again; if it has a new address: shoal meta standby readdress ADDRESS; if it is gone for good, let another one join, and run: shoal meta standby remove " +
            Quoted(name));
  }
  if (!condition.kept().empty())
    checks.Add("METADATA_SET_ASIDE", fmt::format("{} has kept its metadata of before in {}", name, condition.kept()));
  if (!condition.damage().empty() && member.state() != pb::MemberStatus::PRIMARY) {
    checks.Add("STANDBY_DAMAGED", fmt::format("the metadata of {} is damaged: {}", name, condition.damage()));
  } else if (member.state() == pb::MemberStatus::CATCHING_UP || member.state() == pb::MemberStatus::COPYING) {
    checks.Add("STANDBY_BEHIND", fmt::format("standby {} is {}", name, MemberText(member)));
  } else if (!condition.etcd_problem().empty()) {
    checks.Add("ETCD_NO_VOTE", fmt::format("beside {}: {}", name, condition.etcd_problem()));
  }
  const Duration ahead = Duration(condition.clock_ns() - WallClock()) + std::chrono::milliseconds(member.silent_ms());
  if (condition.clock_ns() != 0 && std::chrono::abs(ahead) > ExpiryClock::kLeastJump) {
    const auto apart = std::chrono::round<std::chrono::minutes>(std::chrono::abs(ahead));
    checks.Add("CLOCKS_DIFFER", fmt::format("the clock of {} is {} {} the primary's", name, FormatDuration(apart),
                                            ahead > Duration{} ? "ahead of" : "behind"));
  }
  if (condition.short_of_space())
    checks.Add("STANDBY_SHORT_OF_SPACE", fmt::format("the disk of {} is nearly full", name));
  if (condition.version() != version)
    checks.Add("VERSIONS_DIFFER", fmt::format("standby {} runs version {}", name, condition.version()),
               "upgrade the standbys, then the primary");
}

// Reports the settings whose values differ between metaservers. Each metaserver lists only the settings that are not at
// their defaults, so a missing value means the default.
void CheckSettings(const pb::StandbyStatusResponse& standbys, Checks& checks) {
  std::vector<std::string> members;
  std::map<std::string, std::map<std::string, std::string>> values;  // by setting and member
  for (const pb::MemberStatus& member : standbys.members()) {
    if (!member.condition().has_settings()) continue;
    members.push_back(member.member().name());
    for (const IniEntry& entry : ParseIni(member.condition().settings(), "").value_or(std::vector<IniEntry>()))
      values[entry.key][members.back()] = entry.value;
  }
  for (auto& [setting, value] : values) {
    std::map<std::string, std::vector<std::string>> by_value;
    for (const std::string& member : members) by_value[value[member]].push_back(member);
    if (by_value.size() == 1) continue;
    std::string text;
    for (const auto& [one, names] : by_value)
      text += fmt::format("{} {} on {}", text.empty() ? "" : ";", one.empty() ? "the default" : one, FirstOf(names));
    checks.Add("SETTINGS_DIFFER", fmt::format("the setting '{}' is{}", setting, text));
  }
}

void CheckStandbys(const pb::StandbyStatusResponse& standbys, const std::string& version, Checks& checks) {
  if (standbys.held_ms() != 0) {
    checks.Add("TAKE_OVER_WAITS", fmt::format("after the take-over requests wait for up to {} s more, for {}",
                                              standbys.held_ms() / 1000 + 1, FirstOf(standbys.awaited())));
  }
  for (const pb::MemberStatus& member : standbys.members()) CheckMember(member, version, checks);
  CheckSettings(standbys, checks);
  const std::string why = WhyOneFailureStops(standbys);
  if (why.empty()) return;
  const std::string next =
      !standbys.record_problem().empty()
          ? "start what is down; if etcd's data is lost on most machines: shoal meta standby force PRIMARY"
      : standbys.members_size() < 3
          ? "let metaservers join until there are three; for that, on a server without a metaserver: shoal setup"
          : "start the metaservers and each shoal-etcd that are down, or wait for those that are catching up";
  checks.Add("NO_TAKE_OVER", "one more failure of a metaserver can stop the file system: " + why, next);
}

void CheckRestoring(const pb::ClusterStatusResponse& status, Checks& checks) {
  const bool lacks_disks = std::ranges::any_of(status.servers(), [](const pb::ServerStatus& server) {
    return std::ranges::any_of(server.disks(),
                               [](const auto& disk) { return StateIn(disk) == DiskCondition::kFailed; });
  });
  checks.Add(
      "RESTORING", "the metadata was restored: waiting for the chunkservers to report their chunks",
      StartAgain(
          status,
          lacks_disks
              ? "mount the missing disks, and restart their chunkservers; only if a disk is gone for good, and its newer bytes are given up: first delete its 'data' line in /etc/shoal/chunkserver.conf"
              : ""));
}

}  // namespace

std::vector<pb::HealthCheck> CheckHealth(const pb::Overview& overview, const Status& writable, bool restoring,
                                         const std::string& newer_backup, std::span<const std::string> crash_loops) {
  const pb::ClusterStatusResponse& status = overview.status();
  Checks checks;
  if (!writable) checks.Add("READ_ONLY", writable.error().message, NextForReadOnly(writable.error()));
  if (restoring) CheckRestoring(WithHeldServersLive(status), checks);
  if (!overview.other_cluster().empty()) checks.Add("OTHER_CLUSTER", overview.other_cluster());
  for (const std::string& address : overview.old_metaservers()) {
    checks.Add(
        "OLD_METASERVER",
        fmt::format("the metaserver at {} has the metadata from before the restore, which may be newer", address),
        fmt::format(
            "on {}: systemctl stop shoal-metaserver && shoal meta set-aside --dir DIR && shoal setup; that makes it a standby, and keeps its metadata in a folder",
            Address::Parse(address, kMetaPort).value_or(Address()).host));
  }
  for (const std::string& refusal : overview.other_wire_versions()) checks.Add("OTHER_WIRE_VERSION", refusal);
  if (!newer_backup.empty()) checks.Add("NEWER_BACKUP", newer_backup);
  for (const std::string& loop : crash_loops) checks.Add("METASERVER_FLAPPING", loop);
  CheckMetadata(overview, checks);
  CheckStandbys(overview.standbys(), status.version(), checks);
  CheckFill(overview, checks);
  if (restoring) CheckServers(WithHeldServersLive(status), checks);
  else CheckServers(status, checks);
  CheckPaths(status, checks);
  if (!restoring) CheckChunks(overview, checks);
  CheckPolicies(overview, checks);
  CheckBalance(status, overview.rebalance(), checks);
  CheckAreaHealth(overview.areas(), checks);
  return checks.Take();
}

}  // namespace shoal::meta
