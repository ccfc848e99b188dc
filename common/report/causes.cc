#include "common/report/causes.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/cluster/states.h"
#include "common/proto/events.pb.h"

namespace shoal {
namespace {

bool IsUp(const pb::ServerStatus& server) { return StateIn(server) == ServerState::kLive; }

// Returns whether each absent metaserver's machine also has chunkservers, all of which are down.
bool AreWholeMachinesDown(const pb::Overview& overview) {
  const auto host = [](const std::string& address) { return address.substr(0, address.rfind(':')); };
  return std::ranges::all_of(overview.standbys().members(), [&](const pb::MemberStatus& one) {
    bool up = false, down = false;
    for (const pb::ServerStatus& server : overview.status().servers()) {
      if (server.host() == one.member().name() || host(server.address()) == host(one.member().address()))
        (IsUp(server) ? up : down) = true;
    }
    return one.state() != pb::MemberStatus::AWAY || (down && !up);
  });
}

}  // namespace

std::string_view CauseOf(const pb::Overview& overview, std::string_view code) {
  constexpr std::string_view kServer = "SERVER_AWAY", kMetaserver = "METASERVER_AWAY";
  const auto has = [&](std::string_view one) {
    return std::ranges::count(overview.checks(), one, &pb::HealthCheck::code) > 0;
  };
  if (code == "FEW_SERVERS" || code == "CHUNKS_SHORT") {
    const bool enough = static_cast<uint32_t>(overview.status().servers_size()) >= overview.status().default_copies();
    return enough && has(kServer) && !has("DISK_FAILED") && !has("DISK_FULL") && !has("FULL") ? kServer : "";
  }
  if (code == kMetaserver) return has(kServer) && AreWholeMachinesDown(overview) ? kServer : "";
  if (code != "NO_TAKE_OVER" || !has(kMetaserver) || overview.standbys().members_size() < 3) return "";
  return has(kServer) && AreWholeMachinesDown(overview) ? kServer : kMetaserver;
}

std::string EffectsText(const pb::Overview& overview, std::string_view cause, std::string_view indent) {
  std::string text;
  for (const pb::HealthCheck& check : overview.checks()) {
    if (CauseOf(overview, check.code()) == cause)
      text += fmt::format("{}so: {} ({})\n", indent, check.text(), check.code());
  }
  return text;
}

std::string AdviceForEffects(const pb::Overview& overview, std::string_view cause, std::string_view indent) {
  std::string text;
  for (const pb::HealthCheck& check : overview.checks()) {
    const std::string line = fmt::format("{}for {}: {}\n", indent, check.code(), check.next());
    if (CauseOf(overview, check.code()) == cause && !check.next().empty() && !text.contains(line)) text += line;
  }
  return text;
}

bool LacksSpareServer(const pb::Overview& overview) {
  const auto live = static_cast<uint32_t>(std::ranges::count_if(overview.status().servers(), IsUp));
  uint32_t fewest = UINT32_MAX;
  for (const pb::CopiesCount& count : overview.copies()) {
    if (count.chunks() > count.coded() && count.present() < count.wanted()) fewest = std::min(fewest, count.present());
  }
  for (const pb::PartsCount& count : overview.parts()) {
    if (count.present() < count.k() + count.m()) fewest = std::min(fewest, count.present());
  }
  return fewest != UINT32_MAX && fewest >= live;
}

}  // namespace shoal
