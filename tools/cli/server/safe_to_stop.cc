// shoal safe-to-stop SERVER...: what would become of the files?
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/proto/meta.pb.h"
#include "common/proto/servers.pb.h"
#include "common/proto/standby.pb.h"
#include "common/report/standbys.h"
#include "common/report/values.h"
#include "common/rpc/plain_networks.h"
#include "tools/cli/cluster_command.h"
#include "tools/cli/flush_mounts.h"
#include "tools/cli/meta/members.h"
#include "tools/cli/walk.h"

namespace shoal::cli {
namespace {

constexpr Duration kPrimaryNotices = 2s;  // that a standby is away

// The files that would be worse off, the unreadable ones first; those beyond the limit are only counted.
struct Found : FoundFiles<pb::StoppedFile> {
  bool no_spare_part = false;  // of those with one copy, some are coded
};

nlohmann::ordered_json ToJson(const pb::SafeToStopResponse& last, const Found& found, bool safe) {
  nlohmann::ordered_json files = nlohmann::ordered_json::array();
  found.Each([&](const pb::StoppedFile& file) {
    nlohmann::ordered_json one;
    PutName(one, "path", "/" + file.path());
    one.update({{"inode", file.inode()}, {"copies_left", file.copies_left()}, {"coded", file.coded()}});
    files.push_back(std::move(one));
  });
  return {{"safe", safe},
          {"files", last.files()},
          {"files_unreadable", last.files_unreadable()},
          {"files_one_copy", last.files_one_copy()},
          {"servers_left", last.servers_left()},
          {"servers_needed", last.servers_needed()},
          {"concerned", std::move(files)}};
}

std::string ToText(const pb::SafeToStopResponse& last, const Found& found, bool safe) {
  std::string text = safe ? "Yes" : "No";
  if (last.files_unreadable()) text += fmt::format(": {} would be unreadable", Count(last.files_unreadable(), "file"));
  if (last.files_one_copy()) {
    text += fmt::format("{} {} one copy left{}", last.files_unreadable() ? ", and" : ":",
                        Count(last.files_one_copy(), "file") + " would have",
                        found.no_spare_part ? ", or no part to spare" : "");
  }
  if (last.files() == 0 && last.inodes() > 1) text += ": all files stay safe";  // it has looked at chunks only
  else if (!last.files_unreadable() && !last.files_one_copy())
    text += fmt::format(": {} checked, all stay safe", Count(last.files(), "file"));
  text += ".\n";
  if (!safe && last.files_unreadable() == 0 && last.servers_left() >= last.servers_needed())
    text += "If one copy is enough while you work, add --one-copy.\n";
  if (last.servers_left() < last.servers_needed()) {
    text += fmt::format("Writes would wait: {} would be left, {} needed.\n",
                        Count(last.servers_left(), "live chunkserver"), last.servers_needed());
  }
  found.Each([&](const pb::StoppedFile& file) {
    const char* last_one = file.coded() ? "no spare" : "one copy";
    text += fmt::format("  {:<12} /{}\n", file.copies_left() ? last_one : "unreadable", Printable(file.path()));
  });
  if (found.size() < last.files_unreadable() + last.files_one_copy()) text += "  ... (to list more: --list N)\n";
  return text;
}

// A server is often called as its machine is, and the question often comes before a reboot.
std::string NoteOnNeighbours(MetaConnection& metaserver, const std::vector<std::string>& names,
                             const std::set<std::string>& metaservers) {
  const auto all = metaserver.ServersWithoutDisks();
  if (!all) return "";
  const auto is_named = [&](const pb::ServerStatus& server) {
    return std::ranges::count(names, server.name()) + std::ranges::count(names, std::to_string(server.id())) > 0;
  };
  std::set<std::string> hosts, machines, others;
  for (const pb::ServerStatus& server : all->servers()) {
    if (!is_named(server)) continue;
    hosts.insert(server.host());
    machines.insert(HostIn(server.address()));
  }
  const auto standbys = metaserver.Call<pb::StandbyStatusResponse>(pb::STANDBY_STATUS, pb::StandbyStatusRequest());
  for (int i = 0; standbys && i < standbys->members_size(); ++i) {
    const pb::MemberRecord& member = standbys->members(i).member();
    const std::string host = HostIn(member.address());
    if (machines.contains(host) && !IsLoopback(host) && !metaservers.contains(member.name()))
      others.insert(member.name());
  }
  for (const pb::ServerStatus& server : all->servers()) {
    if (!is_named(server) && hosts.contains(server.host())) others.insert(server.name());
  }
  if (others.empty()) return "";
  return fmt::format("To ask about the whole machine, also name: {}\n", fmt::join(others, " "));
}

// Those of the names that are metaservers'. A plain value.
struct StoppedMetaservers {
  std::set<std::string> names;
  std::string why_not;  // empty: another one would serve
};

// Whether a standby that the primary still counts does not answer here. It may have stopped just now.
bool MissesStandby(const ClientSettings& settings, const pb::StandbyStatusResponse& status) {
  return std::ranges::any_of(status.members(), [&](const pb::MemberStatus& one) {
    if (one.state() == pb::MemberStatus::AWAY || one.member().id() == status.self()) return false;
    const Result<Address> address = Address::Parse(one.member().address(), kMetaPort);
    return address && !AskOne(settings, "safe-to-stop", *address);
  });
}

// Takes them out of `names`, but for those that a chunkserver has, too: both are often called as their machine is.
StoppedMetaservers TakeMetaservers(ClusterCommand& command, std::vector<std::string>* names) {
  MetaConnection& metaserver = command.metaserver();
  StoppedMetaservers stopped;
  auto status = metaserver.Call<pb::StandbyStatusResponse>(pb::STANDBY_STATUS, pb::StandbyStatusRequest());
  if (!status) return stopped;  // a version without standbys
  for (const pb::MemberStatus& one : status->members()) {
    if (std::ranges::count(*names, one.member().name()) > 0) stopped.names.insert(one.member().name());
  }
  if (stopped.names.empty()) return stopped;
  if (MissesStandby(command.settings(), *status)) {
    std::this_thread::sleep_for(kPrimaryNotices);
    status = metaserver.Call<pb::StandbyStatusResponse>(pb::STANDBY_STATUS, pb::StandbyStatusRequest());
  }
  stopped.why_not = status ? WhyItWouldStop(*status, stopped.names) : "the primary no longer answers";
  const auto servers = metaserver.ServersWithoutDisks();
  std::erase_if(*names, [&](const std::string& name) {
    return servers && stopped.names.contains(name) &&
           std::ranges::count(servers->servers(), name, &pb::ServerStatus::name) == 0;
  });
  return stopped;
}

}  // namespace

int RunSafeToStop(const Arguments& arguments) {
  ClusterCommand command(
      "safe-to-stop",
      "Checks whether these servers can be stopped at the same time, and lists the files that would be affected.");
  std::vector<std::string> servers;
  uint32_t limit = 20;
  bool one_copy = false;
  command.options().Arguments("SERVER", &servers, "Names or numbers of chunkservers, and names of metaservers", true);
  command.options().Flag("one-copy", &one_copy, "Accept files that would have only one copy left, or no part to spare");
  command.options().Number("list", &limit, "List at most N files of each kind");
  command.options().Epilogue(
      "Copies on servers that are down or in maintenance do not count.\nExit status: 0 safe, 1 not safe: files would be unreadable or have one copy left, writes would wait, or no metaserver would serve.");
  if (auto exit = command.Start(arguments)) return *exit;
  FlushMounts(command, command.settings());
  const StoppedMetaservers stopped = TakeMetaservers(command, &servers);
  if (!stopped.why_not.empty() || servers.empty()) {
    const bool safe = stopped.why_not.empty();
    nlohmann::ordered_json answer = ToJson({}, {}, safe);
    answer["metaservers_problem"] = stopped.why_not;
    return command.Answer(
        answer,
        safe ? "Yes: another metaserver serves.\n" : "No: the file system would stop, as " + stopped.why_not + ".\n",
        safe ? kExitDone : kExitNo);
  }
  pb::SafeToStopRequest request;
  request.mutable_servers()->Assign(servers.begin(), servers.end());
  request.set_without_count(!command.json());
  Found found{{limit}};
  ProgressLine progress(!command.json());
  auto last = WalkAll<pb::SafeToStopResponse>(
      command.metaserver(), pb::SAFE_TO_STOP, request, [&](const pb::SafeToStopResponse& part) {
        for (const pb::StoppedFile& file : part.found()) {
          found.Add(file, file.copies_left() == 0);
          found.no_spare_part |= file.coded() && file.copies_left() > 0;
        }
        if (part.files() == 0) return progress.Show("checking the chunks of these servers");
        progress.Show(fmt::format("{} checked ({})", Count(part.files(), "file"),
                                  FormatPercent(std::min(part.files(), part.inodes()), part.inodes())));
      });
  progress.Clear();
  if (!last) return command.Fail(last.error(), "shoal servers");
  bool safe = last->files_unreadable() == 0 && (one_copy || last->files_one_copy() == 0) &&
              last->servers_left() >= last->servers_needed();
  const std::string note =
      safe && !command.json() ? NoteOnNeighbours(command.metaserver(), servers, stopped.names) : "";
  return command.Answer(ToJson(*last, found, safe), ToText(*last, found, safe) + note, safe ? kExitDone : kExitNo);
}

}  // namespace shoal::cli
