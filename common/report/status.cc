#include "common/report/status.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "common/base/clock.h"
#include "common/base/test_cap.h"
#include "common/cluster/certainty.h"
#include "common/cluster/fill.h"
#include "common/cluster/states.h"
#include "common/daemon/config.h"
#include "common/proto/events.pb.h"
#include "common/report/areas.h"
#include "common/report/balance.h"
#include "common/report/causes.h"
#include "common/report/event.h"
#include "common/report/numbers.h"
#include "common/report/policy.h"
#include "common/report/racks.h"
#include "common/report/server_list.h"
#include "common/report/standbys.h"
#include "common/report/values.h"

namespace shoal {
namespace {

using Json = nlohmann::ordered_json;

const size_t kRacksInStatus = TestCap<size_t>(12);

double Seconds(uint32_t window_ms) { return window_ms / 1000.0; }

std::string FormatMs(uint64_t ms) { return FormatDuration(FromMilliseconds(ms)); }

Json TroubledJson(const pb::ClusterStatusResponse& status) {
  Json files = Json::array();
  for (const auto& file : status.troubled()) {
    Json one{{"inode", file.inode()}, {"state", SafetyName(file.safety())}};
    if (!file.path().empty()) PutName(one, "path", "/" + file.path());
    files.push_back(std::move(one));
  }
  return files;
}

// Returns the status JSON's fields for health checks, copy counts, activity, recovery and rebalancing.
Json OverviewJson(const pb::TopResponse& top) {
  const pb::Overview& overview = top.overview();
  Json checks = Json::array(), copies = Json::array();
  for (const auto& check : overview.checks()) {
    checks.push_back({{"code", check.code()}, {"severity", SeverityName(check.severity())}, {"text", check.text()}});
    if (const std::string_view cause = CauseOf(overview, check.code()); !cause.empty()) checks.back()["cause"] = cause;
  }
  for (const auto& count : overview.copies()) {
    copies.push_back({{"wanted", count.wanted()}, {"present", count.present()}, {"chunks", count.chunks()}});
    if (count.coded()) copies.back()["coded"] = count.coded();
  }
  const pb::Progress& recovery = overview.recovery();
  const pb::RebalanceResponse& balance = overview.rebalance();
  return {{"health", std::move(checks)},
          {"copies", std::move(copies)},
          {"activity", ActivityJson(top.all(), top.window_ms())},
          {"recovery",
           {{"chunks_done", recovery.done()},
            {"chunks_left", recovery.left()},
            {"chunks_waiting", recovery.waiting()},
            {"bytes_per_second", recovery.bytes_per_second()},
            {"left_seconds", recovery.left_ms() ? Json(recovery.left_ms() / 1000.0) : Json(nullptr)},
            {"awaited_servers", std::vector<std::string>(overview.awaited().begin(), overview.awaited().end())},
            {"starts_seconds", overview.awaited().empty() ? Json(nullptr) : Json(overview.repair_in_ms() / 1000.0)}}},
          {"rebalance",
           {{"state", balance.state()},
            {"reason", balance.reason()},
            {"chunks_done", balance.moved_chunks()},
            {"chunks_left", balance.left_chunks()},
            {"bytes_per_second", balance.bytes_per_second()},
            {"left_seconds", balance.has_eta() ? Json(balance.eta_seconds()) : Json(nullptr)}}}};
}

Json HealJson(const pb::HealEstimate& heal) {
  const bool can = heal.obstacle().empty();
  return {{"server", heal.server()},
          {"bytes", heal.bytes()},
          {"replicas", heal.replicas()},
          {"seconds", can ? Json(heal.seconds()) : Json(nullptr)},
          {"basis", !can               ? Json(nullptr)
                    : heal.copy_rate() ? Json("copy-rate")
                                       : Json(heal.measured() ? "measured" : "assumed")},
          {"disks", heal.disks()},
          {"disk_bytes_per_second", heal.disk_bytes_per_second()},
          {"replicas_per_second", heal.replicas_per_second() ? Json(heal.replicas_per_second()) : Json(nullptr)},
          {"obstacle", can ? Json(nullptr) : Json(heal.obstacle())}};
}

std::string HealBasis(const pb::HealEstimate& heal) {
  if (heal.copy_rate()) return fmt::format("at the copy-rate of {}/s", FormatSize(heal.copy_rate()));
  if (heal.replicas_per_second())
    return fmt::format("at the measured {} a second", Count(heal.replicas_per_second(), "replica"));
  return fmt::format("{} {}/s on each of {}", heal.measured() ? "at the measured" : "assuming",
                     FormatSize(heal.disk_bytes_per_second()), Count(heal.disks(), "disk"));
}

std::string HealText(const pb::HealEstimate& heal) {
  const std::string loss = fmt::format("losing {} ({})", heal.server(), FormatSize(heal.bytes()));
  if (!heal.obstacle().empty()) return fmt::format("{} would not heal by itself: {}\n", loss, heal.obstacle());
  return fmt::format("{} would take {} to heal, {}\n", loss, FormatDuration(FromSeconds(heal.seconds())),
                     HealBasis(heal));
}

Json MetadataJson(const pb::Overview& overview) {
  const pb::BackupState& backups = overview.backups();
  auto time = [](int64_t ns) { return ns ? Json(FormatTime(ns)) : Json(nullptr); };
  const pb::ClusterBackupState& cluster = overview.cluster_backup();
  return {{"cluster_backup",
           {{"on", cluster.mode() == pb::ClusterBackupState::ON},
            {"every_seconds", cluster.every_ms() / 1000},
            {"servers", std::vector<std::string>(cluster.servers().begin(), cluster.servers().end())},
            {"current_time", time(cluster.current_ns())},
            {"bytes", cluster.bytes()},
            {"failure", cluster.failure()},
            {"late", cluster.late()}}},
          {"backups",
           {{"directory", backups.directory()},
            {"every_seconds", backups.every_ms() / 1000},
            {"keep", backups.keep()},
            {"count", backups.backups()},
            {"newest", backups.newest()},
            {"newest_time", time(backups.newest_ns())},
            {"newest_bytes", backups.newest_bytes()},
            {"failed_time", time(backups.failed_ns())},
            {"failure", backups.failure()},
            {"late", backups.late()}}},
          {"scrub", ScrubJson(overview.metadata_scrub().progress())},
          {"damage", std::vector<std::string>(overview.metadata_scrub().damage().begin(),
                                              overview.metadata_scrub().damage().end())}};
}

Assessment AssessCluster(const pb::Overview& overview) {
  auto is_trouble = [](const auto& check) { return check.severity() >= pb::WARNING && check.code() != kNotKnownCode; };
  return Assess(std::ranges::any_of(overview.checks(), is_trouble), overview.status().not_known());
}

// ---- text output ----

std::string HealthText(const pb::Overview& overview, bool all) {
  const Assessment assessment = AssessCluster(overview);
  std::string text = assessment == Assessment::kWell      ? "All is well.\n"
                     : assessment == Assessment::kTrouble ? "Not all is well. To see what to do, run 'shoal health'.\n"
                                                          : "It is not known yet whether all is well.\n";
  std::map<std::string, std::vector<const pb::HealthCheck*>> by_code;
  for (const auto& check : overview.checks()) by_code[check.code()].push_back(&check);
  for (const auto& check : overview.checks()) {
    if (!CauseOf(overview, check.code()).empty()) continue;
    const std::vector<const pb::HealthCheck*>& like = by_code[check.code()];
    const size_t shown = all ? like.size() : FindingsShown(like.size());
    auto add = [&](const std::string& line) {
      text += fmt::format("  {:<8}{:<18} {}\n", SeverityName(check.severity()), check.code(), line);
    };
    if (shown == like.size()) {
      add(check.text());
    } else if (&check == like.front()) {
      for (size_t i = 0; i < shown; ++i) add(like[i]->text());
      add(fmt::format("and {} more; to list them: shoal health {}", like.size() - shown, check.code()));
    }
    if (&check == like.back()) text += EffectsText(overview, check.code(), "          ");
  }
  return text;
}

// Returns a table of the numbers of replicated chunks, with a row for each number of copies wanted and a column for
// each number of copies present.
std::string CopiesText(const pb::Overview& overview) {
  std::map<uint32_t, std::map<uint32_t, uint64_t>> rows;
  std::set<uint32_t> columns;
  for (const auto& count : overview.copies()) {
    if (count.coded() >= count.chunks()) continue;
    rows[count.wanted()][count.present()] = count.chunks() - count.coded();
    columns.insert({count.wanted(), count.present()});
  }
  if (rows.empty()) return "";
  std::vector<std::string> headings{"copies wanted"};
  for (uint32_t present : columns) headings.push_back(fmt::format(">{} present", present));
  Table table(headings);
  for (const auto& [wanted, chunks] : rows) {
    std::vector<std::string> cells{std::to_string(wanted)};
    for (uint32_t present : columns)
      cells.push_back(chunks.contains(present) ? std::to_string(chunks.at(present)) : ".");
    table.Row(std::move(cells));
  }
  return "\n" + table.Text("  ");
}

// Returns a line that explains why no repair is running although chunks lack copies.
std::string WaitingText(const pb::Overview& overview) {
  const uint64_t waiting = overview.recovery().waiting();
  if (waiting == 0) return "waiting for servers that are down\n";
  const bool readable = waiting > overview.status().chunks_unavailable() + overview.status().chunks_lost();
  if (AreShortOfParts(overview)) {
    return readable ? "waiting for another machine with free space, for the missing copies or parts\n"
                    : fmt::format("waiting: {} can't be read now\n", Count(waiting, "chunk"));
  }
  if (readable)
    return fmt::format("waiting for another chunkserver with free space: {} short of copies\n",
                       Count(waiting, "chunk") + (waiting == 1 ? " is" : " are"));
  return fmt::format("waiting: {} no copy that can be read now\n",
                     Count(waiting, "chunk") + (waiting == 1 ? " has" : " have"));
}

std::string Ago(int64_t ns) {
  return FormatDuration(std::chrono::floor<std::chrono::seconds>(TimeBetween(ns, WallClock()))) + " ago";
}

// Describes the metadata backup that is stored on chunkservers. Returns "" if that is turned off.
std::string ClusterBackupText(const pb::ClusterBackupState& backup) {
  if (backup.mode() != pb::ClusterBackupState::ON) return "";
  if (backup.current_ns() == 0)
    return "no backup on chunkservers is known yet" + (backup.failure().empty() ? "" : ": " + backup.failure());
  return fmt::format("backed up {} to {}{}", Ago(backup.current_ns()), FirstOf(backup.servers()),
                     backup.only_here() ? ", on the metaserver's own machine" : "");
}

std::string ClusterSpaceText(const pb::ClusterStatusResponse& status) {
  const uint64_t capacity = status.capacity_bytes(),
                 known = status.used_bytes() + status.other_bytes() + status.free_bytes();
  if (capacity == 0) return "none, as no chunkserver with a working disk is running";
  const std::string fill = FormatPercent(FilledBytes(status), capacity);
  if (!status.has_other_bytes())
    return fmt::format("{} of {} used ({} full)", FormatSize(status.used_bytes()), FormatSize(capacity), fill);
  std::string text = fmt::format("{} = {} used by Shoal + ", FormatSize(capacity), FormatSize(status.used_bytes()));
  if (status.other_bytes() > 0) text += FormatSize(status.other_bytes()) + " by other files + ";
  text += FormatSize(status.free_bytes()) + " free";
  // The percentage ignores reserved space, as df's does, so print it before the reserved space.
  text += fmt::format(" ({} full)", fill);
  return capacity > known ? fmt::format("{} + {} reserved", text, FormatSize(capacity - known)) : text;
}

std::string MetadataText(const pb::Overview& overview) {
  const pb::BackupState& backups = overview.backups();
  const pb::ScrubProgress& scrub = overview.metadata_scrub().progress();
  std::string text = backups.directory().empty() ? "not backed up automatically"
                     : backups.newest_ns()       ? fmt::format("last backup {} ({})", Ago(backups.newest_ns()),
                                                               FormatSize(backups.newest_bytes()))
                                                 : "no backup yet";
  const std::string cluster = ClusterBackupText(overview.cluster_backup());
  if (!cluster.empty() && backups.directory().empty()) text.clear();
  if (scrub.last_ended_ns()) text += (text.empty() ? "verified " : ", verified ") + Ago(scrub.last_ended_ns());
  return fmt::format("{}{}{}\n", cluster, cluster.empty() || text.empty() ? "" : "\n            ", text);
}

std::string ServersText(const pb::ClusterStatusResponse& status) {
  const bool classes = std::ranges::any_of(status.servers(), [](const auto& s) { return !s.storage_class().empty(); });
  std::vector<std::string> headings{"server",       "state", "fill",    "",      ">used",
                                    ">other files", ">free", ">copies", ">load", "rack"};
  if (classes) headings.emplace_back("class");
  Table table(headings);
  for (const auto& server : status.servers()) {
    const double fill = server.capacity_bytes()
                            ? static_cast<double>(FilledBytes(server)) / static_cast<double>(server.capacity_bytes())
                            : 0;
    std::vector<std::string> cells(
        {server.name(), server.state(), Bar(fill, 20), FormatPercent(FilledBytes(server), server.capacity_bytes()),
         FormatSize(server.used_bytes()), server.has_other_bytes() ? FormatSize(server.other_bytes()) : "-",
         FormatSize(server.free_bytes()), std::to_string(server.replicas()), std::to_string(server.load()),
         server.rack().empty() ? "-" : server.rack()});
    // The server has reported no capacity, so show dashes for its space and copies.
    if (server.capacity_bytes() == 0) std::fill(cells.begin() + 2, cells.begin() + 8, "-");
    if (classes) cells.push_back(server.storage_class().empty() ? "-" : server.storage_class());
    table.Row(std::move(cells));
  }
  if (table.empty()) return "  no chunkserver has registered yet\n";
  uint64_t sum = 0;
  for (const auto& server : status.servers())
    sum += StateIn(server) == ServerState::kLive ? server.capacity_bytes() : 0;
  const bool shared = status.has_other_bytes() && sum > status.capacity_bytes();
  return table.Text("  ") + (shared ? "  Some servers share a file system, whose space counts once.\n" : "");
}

std::string ClientsText(const pb::ClusterStatusResponse& status) {
  if (ClientsLeftOut(status) > 0)
    return fmt::format("\nclients: {}; to list them: shoal clients; to see the busiest: shoal top\n",
                       status.sessions());
  Table table({"client", "address", ">open files", ">last seen"});
  for (const auto& session : status.session_list()) {
    table.Row({session.name(), session.address(), std::to_string(session.open_files()),
               FormatMs(session.last_seen_ms()) + " ago"});
  }
  return table.empty() ? "" : "\n" + table.Text("  ");
}

}  // namespace

size_t FindingsShown(size_t findings) {
  static const size_t kAllShown = TestCap<size_t>(10, 3);
  return findings <= kAllShown ? findings : 3;
}

std::string RecoveryText(const pb::Overview& overview) {
  const pb::Progress& recovery = overview.recovery();
  if (recovery.left() == 0 && recovery.waiting() == 0 && overview.status().chunks_short() == 0) return "idle\n";
  if (recovery.left() == 0 && overview.awaited().empty()) return WaitingText(overview);
  if (recovery.left() == 0 && LacksSpareServer(overview))
    return fmt::format("waiting for {}: no other chunkserver can take what is missing\n", FirstOf(overview.awaited()));
  if (recovery.left() == 0) {
    const auto seconds = std::chrono::ceil<std::chrono::seconds>(FromMilliseconds(overview.repair_in_ms()));
    return fmt::format("repair starts in {} unless {} return{}\n", FormatDuration(seconds), FirstOf(overview.awaited()),
                       overview.awaited_size() == 1 ? "s" : "");
  }
  const uint64_t all = recovery.done() + recovery.left();
  const double part = static_cast<double>(recovery.done()) / static_cast<double>(all);
  const auto seconds = std::chrono::ceil<std::chrono::seconds>(FromMilliseconds(recovery.left_ms()));
  std::string what = all == 1 ? "copy" : "copies";
  if (!overview.parts().empty()) what += all == 1 ? " or part" : " or parts";
  return fmt::format("{} {} of {} missing {} made, {}/s{}\n", Bar(part, 20), recovery.done(), all, what,
                     FormatSize(recovery.bytes_per_second()),
                     recovery.left_ms() ? ", " + FormatDuration(seconds) + " left" : "");
}

bool IsHealthy(const pb::TopResponse& top) { return AssessCluster(top.overview()) == Assessment::kWell; }

std::string FormatMean(uint64_t sum_ns, uint64_t count) {
  if (count == 0) return "-";
  const double us = static_cast<double>(sum_ns) / static_cast<double>(count) / 1000;
  return us < 1000  ? fmt::format("{:.0f} us", us)
         : us < 1e6 ? fmt::format("{:.1f} ms", us / 1000)
                    : fmt::format("{:.1f} s", us / 1e6);
}

std::string FormatRate(uint64_t count, uint32_t window_ms) {
  if (window_ms == 0) return "-";
  const double rate = static_cast<double>(count) / Seconds(window_ms);
  return rate >= 10000             ? fmt::format("{:.1f}k/s", rate / 1000)
         : rate >= 10 || rate == 0 ? fmt::format("{:.0f}/s", rate)
                                   : fmt::format("{:.1f}/s", rate);
}

std::string FormatByteRate(uint64_t bytes, uint32_t window_ms) {
  if (window_ms == 0) return "-";
  return FormatSize(WholePart(static_cast<double>(bytes) / Seconds(window_ms))) + "/s";
}

std::string Bar(double part, size_t width) {
  const auto full = static_cast<size_t>(std::lround(UnitPart(part) * static_cast<double>(width)));
  std::string bar;
  for (size_t i = 0; i < width; ++i) bar += i < full ? "█" : "░";
  return bar;
}

Json ActivityJson(const pb::Activity& a, uint32_t window_ms) {
  const double seconds = std::max(Seconds(window_ms), 0.001);
  auto rate = [&](uint64_t n) { return std::round(static_cast<double>(n) / seconds * 100) / 100; };
  auto mean = [](uint64_t ns, uint64_t n) { return n ? static_cast<double>(ns) / static_cast<double>(n) * 1e-9 : 0; };
  return {{"operations_per_second", rate(a.operations())},
          {"operation_mean_seconds", mean(a.operation_ns(), a.operations())},
          {"reads_per_second", rate(a.reads())},
          {"read_bytes_per_second", rate(a.read_bytes())},
          {"writes_per_second", rate(a.writes())},
          {"written_bytes_per_second", rate(a.written_bytes())},
          {"transfer_mean_seconds", mean(a.transfer_ns(), a.reads() + a.writes())}};
}

Json StatusJson(const pb::TopResponse& top) {
  const pb::ClusterStatusResponse& status = top.overview().status();
  Json servers = Json::array(), clients = Json::array(), troubles = Json::array();
  for (const auto& check : top.overview().checks()) {
    if (check.severity() >= pb::WARNING) troubles.push_back(check.text());
  }
  for (const auto& server : status.servers()) servers.push_back(ServerJson(server));
  for (const auto& session : status.session_list()) {
    Json client{{"session", session.id()},
                {"name", session.name()},
                {"address", session.address()},
                {"open_files", session.open_files()},
                {"last_seen_age_seconds", static_cast<double>(session.last_seen_ms()) / 1000}};
    const auto busy = std::ranges::find(top.mounts(), session.id(), &pb::Busy::id);
    client["activity"] = ActivityJson(busy == top.mounts().end() ? pb::Activity() : busy->activity(), top.window_ms());
    clients.push_back(std::move(client));
  }
  Json object{{"healthy", IsHealthy(top)},
              {"troubles", std::move(troubles)},
              {"complete", status.not_known().empty()},
              {"cluster", status.cluster_uuid()},
              {"version", status.version()},
              {"incarnation", status.incarnation()},
              {"uptime_seconds", status.uptime_ms() / 1000},
              {"transaction", status.txn()},
              {"durable_transaction", status.durable_txn()},
              {"unsynced_operations", status.unsynced_operations()},
              {"unsynced_operation_bytes", status.unsynced_operation_bytes()},
              {"unsynced_bytes", status.unsynced_file_bytes()},
              {"inodes", status.inodes()},
              {"file_bytes", status.file_bytes()},
              {"chunks", status.chunks()},
              {"chunks_short", status.chunks_short()},
              {"chunks_unavailable", status.chunks_unavailable()},
              {"chunks_lost", status.chunks_lost()},
              {"files_unavailable", status.files_unavailable()},
              {"files_lost", status.files_lost()},
              {"files_all_counted", status.not_known().empty() && !status.more_files()},
              {"troubled_files", TroubledJson(status)},
              {"bad_replicas_reported_total", status.replicas_bad_total()},
              {"default_copies", status.default_copies()},
              {"min_copies", status.min_copies()},
              {"capacity_bytes", status.capacity_bytes()},
              {"used_bytes", status.used_bytes()},
              {"filled_bytes", FilledBytes(status)},
              {"free_bytes", status.free_bytes()},
              {"servers", std::move(servers)},
              {"clients", std::move(clients)}};
  if (ClientsLeftOut(status) > 0) object["clients_left_out"] = ClientsLeftOut(status);
  if (status.has_other_bytes()) object["other_bytes"] = status.other_bytes();
  object.update(OverviewJson(top));
  if (top.overview().has_heal()) object["healing"] = HealJson(top.overview().heal());
  object["metadata"] = MetadataJson(top.overview());
  if (top.overview().has_standbys()) object["metaservers"] = StandbysJson(top.overview().standbys());
  if (top.overview().has_areas()) object["areas"] = AreasJson(top.overview().areas());
  if (top.overview().has_policies()) object["policies"] = PoliciesJson(top.overview().policies());
  object["parts"] = PartsJson(top.overview());
  return object;
}

std::string StatusText(const pb::TopResponse& top, bool everything) {
  const pb::ClusterStatusResponse& status = top.overview().status();
  const pb::Activity& all = top.all();
  const auto live =
      std::ranges::count_if(status.servers(), [](const auto& server) { return StateIn(server) == ServerState::kLive; });
  std::string text = HealthText(top.overview(), everything);
  text += fmt::format("\ncluster     {}, version {}, up {}{}\n", status.cluster_uuid(), status.version(),
                      FormatMs(status.uptime_ms()),
                      status.incarnation() > 1 ? fmt::format(", incarnation {}", status.incarnation()) : "");
  text += fmt::format("data        {}, {} in {}, {} wanted\n", Count(status.inodes(), "inode"),
                      FormatSize(status.file_bytes()), Count(status.chunks(), "chunk"),
                      status.default_copies() == 1 ? "1 copy" : fmt::format("{} copies", status.default_copies()));
  text += "space       " + ClusterSpaceText(status) + "\n";
  text +=
      top.window_ms() == 0
          ? "activity    not measured yet; try again in a few seconds\n"
          : fmt::format("activity    metadata operations {} (latency {}), reading {}, writing {} (latency {})\n",
                        FormatRate(all.operations(), top.window_ms()), FormatMean(all.operation_ns(), all.operations()),
                        FormatByteRate(all.read_bytes(), top.window_ms()),
                        FormatByteRate(all.written_bytes(), top.window_ms()),
                        FormatMean(all.transfer_ns(), all.reads() + all.writes()));
  text += "recovery    " + RecoveryText(top.overview());
  if (top.overview().has_heal()) text += "healing     " + HealText(top.overview().heal());
  if (top.overview().has_rebalance()) text += "balance     " + BalanceLine(top.overview().rebalance()) + "\n";
  if (top.overview().has_policies()) text += PoliciesText(top.overview().policies());
  text += fmt::format("not synced  {} of metadata ({}), {} of file data in all copies\n",
                      Count(status.unsynced_operations(), "change"), FormatSize(status.unsynced_operation_bytes()),
                      FormatSize(status.unsynced_file_bytes()));
  if (top.overview().has_backups()) text += "metadata    " + MetadataText(top.overview());
  text += CopiesText(top.overview()) + PartsText(top.overview());
  if (top.overview().has_standbys()) text += "\n" + StandbysText(top.overview().standbys());
  text += fmt::format("\nservers: {} of {} live\n", live, status.servers_size());
  if (everything || AreFewServers(status.servers())) text += ServersText(status);
  else text += RacksText(status.servers(), kRacksInStatus, "  ") + "  to see more: shoal servers, shoal servers RACK\n";
  return text + AreasText(top.overview().areas()) + ClientsText(status);
}

}  // namespace shoal
