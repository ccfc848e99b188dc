// shoal drain SERVER|DISK, shoal undrain: empties a server or one of its data directories.
#include <fmt/format.h>

#include <cmath>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "common/base/printable.h"
#include "common/cluster/states.h"
#include "common/proto/servers.pb.h"
#include "common/report/numbers.h"
#include "common/report/values.h"
#include "tools/cli/balance/watch.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

// "a" is a server, "a:/disk1/shoal" a data directory of it.
pb::ChangeServerRequest ChangeOf(const std::string& target, bool drain) {
  pb::ChangeServerRequest request;
  size_t colon = target.find(":/");
  request.set_server(target.substr(0, colon));
  if (colon != target.npos) {  // in the form in which chunkservers tell their paths
    std::string disk = std::filesystem::path(target.substr(colon + 1)).lexically_normal();
    while (disk.size() > 1 && disk.ends_with('/')) disk.pop_back();
    request.set_disk(disk);
  }
  request.set_change(drain ? pb::ChangeServerRequest::DRAIN : pb::ChangeServerRequest::UNDRAIN);
  return request;
}

std::expected<pb::ServerNotes, Failure> AskDrain(ClusterCommand& command, const pb::ChangeServerRequest& request) {
  TRY_ASSIGN(const auto changed, command.Ask<pb::ChangeServerResponse>(pb::CHANGE_SERVER, request, "shoal servers"));
  return changed.servers_size() ? changed.servers(0) : pb::ServerNotes();
}

constexpr Duration kAway = 60s;  // a server that is started again is waited for
constexpr Duration kMeasured = 3s;

// How far it is, over the answers so far. On the stack of the command.
class Emptying {
 public:
  Emptying(const pb::ServerNotes& server, const std::string& disk) : server_(server), disk_(disk) {}

  void Take(const pb::RebalanceResponse& status) {
    done = false;
    seconds_left.reset();
    over = server_.name() + " was removed from the cluster";
    for (const pb::BalancedServer& s : status.servers()) {
      if (s.id() == server_.server()) Look(s);
    }
    if (StateIn(status) == BalancerState::kStopped) seconds_left.reset();
  }

  bool done = false;
  uint64_t replicas = 0;
  std::optional<uint64_t> seconds_left;
  std::string over;      // why it will not be empty
  std::string obstacle;  // why a disk is not getting emptier

 private:
  void Look(const pb::BalancedServer& s) {
    const auto now = std::chrono::steady_clock::now();
    const bool away = StateIn(s) == DrainState::kAway;
    if (!away) seen_ = now;
    over =
        now - seen_ > kAway
            ? "it is down, and its chunks are being repaired or recoded from the other servers; remove it then with 'shoal remove'"
            : "";
    if (disk_.empty()) {
      done = s.drained() || StateIn(s) == DrainState::kDrained;
      replicas = s.replicas();
      if (s.has_eta_seconds()) seconds_left = s.eta_seconds();
      if (StateIn(s) == DrainState::kOk) over = "it was put back into use";
      return;
    }
    auto disk = std::ranges::find(s.draining_disks(), disk_, &pb::DrainingDisk::path);
    const bool listed = disk != s.draining_disks().end();
    done = !away && listed && disk->replicas() == 0;
    if (listed) replicas = disk->replicas();
    if (listed && !away) Extrapolate(now);
    if (listed && !away) obstacle = disk->obstacle();
    if (!away && !listed) over = "it was put back into use, or the server no longer has it";
  }

  // A server names the replicas of a disk in random order, so their number falls evenly. Measured from its first fall.
  void Extrapolate(std::chrono::steady_clock::time_point now) {
    if (!falling_) {
      falling_ = replicas < first_replicas_;
      first_replicas_ = replicas;
      first_ = now;
    }
    if (now - first_ < kMeasured || replicas >= first_replicas_) return;
    const double each =
        std::chrono::duration<double>(now - first_).count() / static_cast<double>(first_replicas_ - replicas);
    seconds_left = WholePart(std::round(each * static_cast<double>(replicas)));
  }

  const pb::ServerNotes& server_;
  const std::string& disk_;
  std::chrono::steady_clock::time_point seen_ = std::chrono::steady_clock::now(), first_;
  uint64_t first_replicas_ = 0;
  bool falling_ = false;
};

}  // namespace

int RunDrain(const Arguments& arguments) {
  ClusterCommand command(
      "drain", "Moves all chunks off a server, or off one of its data directories, and places no new ones there.");
  std::string target;
  bool wait = false;
  command.options().Argument("SERVER|DISK", &target, "A server's name or number, or SERVER:/data/dir", true);
  command.options().Flag("wait", &wait, "Show progress, and return when it is empty");
  command.options().Epilogue(
      "No file is short of copies at any time. To put the server or directory back into use, run 'shoal undrain'.");
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::ChangeServerRequest request = ChangeOf(target, true);
  auto server = AskDrain(command, request);
  if (!server) return command.Fail(server.error());
  nlohmann::ordered_json json{{"server", server->name()}, {"disk", request.disk()}, {"draining", true}};
  Emptying last(*server, request.disk());
  if (!wait) {
    json["empty"] = false;
    // Known if the drain is under way already.
    if (auto status = command.Poll<pb::RebalanceResponse>(pb::REBALANCE, pb::RebalanceRequest(), 2s))
      last.Take(*status);
    std::string left;
    if (last.seconds_left) {
      json["seconds_left"] = *last.seconds_left;
      left = ", " + FormatDuration(FromSeconds(*last.seconds_left)) + " left";
    }
    return command.Answer(
        std::move(json),
        fmt::format("Draining {}{}. To follow it, run 'shoal rebalance status'; to cancel it, 'shoal undrain {}'.",
                    target, left, Quoted(target)));
  }
  const auto is_over = [&](const pb::RebalanceResponse& s) {
    last.Take(s);
    return last.done || !last.over.empty() || StateIn(s) == BalancerState::kStopped || !last.obstacle.empty() ||
           (request.disk().empty() && StateIn(s) == BalancerState::kStuck && s.settled());
  };
  auto status = WatchBalance(command, is_over, [&] { return last.seconds_left; });
  if (!status) return command.Fail(Failure::Unreachable(status.error(), "shoal rebalance status"));
  if (!last.done && !last.over.empty()) {
    return command.Fail(Error{ErrorCode::kUnavailable, fmt::format("{} is not empty ({} left): {}", target,
                                                                   Count(last.replicas, "replica"), last.over)},
                        "shoal servers");
  }
  if (!last.done) {
    const std::string why = last.obstacle.empty()
                                ? fmt::format("Rebalancing is {}: {}", status->state(), status->reason())
                                : "The drain is stuck: " + last.obstacle;
    return command.Fail(
        Failure{.exit = kExitNo,
                .code = "UNAVAILABLE",
                .message = fmt::format("{} is not empty ({} left). {}", target, Count(last.replicas, "replica"), why),
                .next = StateIn(*status) == BalancerState::kStopped ? "shoal rebalance start"
                                                                    : "shoal undrain " + Quoted(target)});
  }
  json["empty"] = true;
  return command.Answer(std::move(json), fmt::format("{} is empty and can be taken out of service.", target));
}

int RunUndrain(const Arguments& arguments) {
  ClusterCommand command("undrain", "Puts a server or data directory that was drained back into use.");
  std::string target;
  command.options().Argument("SERVER|DISK", &target, "A server's name or number, or SERVER:/data/dir", true);
  if (auto exit = command.Parse(arguments)) return *exit;
  pb::ChangeServerRequest request = ChangeOf(target, false);
  auto server = AskDrain(command, request);
  if (!server) return command.Fail(server.error());
  return command.Answer({{"server", server->name()}, {"disk", request.disk()}, {"draining", false}},
                        target + " is in use again.");
}

}  // namespace shoal::cli
