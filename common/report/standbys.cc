#include "common/report/standbys.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/daemon/config.h"
#include "common/proto/standby.pb.h"
#include "common/report/numbers.h"
#include "common/report/table.h"
#include "common/rpc/rpc.h"

namespace shoal {
namespace {

using Member = pb::MemberStatus;

const char* StateName(Member::State state) {
  switch (state) {
    case Member::PRIMARY: return "primary";
    case Member::IN_SYNC: return "in_sync";
    case Member::CATCHING_UP: return "catching_up";
    case Member::COPYING: return "copying";
    case Member::AWAY: return "away";
    default: return "unknown";
  }
}

bool IsHeard(const Member& member) { return member.state() != Member::AWAY && member.state() != Member::UNKNOWN; }
bool Votes(const Member& member) { return IsHeard(member) && member.condition().etcd_problem().empty(); }

std::string PrimaryOf(const pb::StandbyStatusResponse& status) {
  const auto found = std::ranges::find(status.members(), Member::PRIMARY, &Member::state);
  return found == status.members().end() || !status.serves() ? "" : found->member().name();
}

// Returns why the file system would stop without the members for which `fails` is true, or "" if it would not.
std::string WhyItStopsWithout(const pb::StandbyStatusResponse& status, const auto& fails) {
  int complete = 0, lost = 0, votes = 0;
  for (const Member& one : status.members()) {
    const bool stays = !fails(one);
    if (one.state() == Member::PRIMARY || one.state() == Member::IN_SYNC) ++(stays ? complete : lost);
    votes += stays && Votes(one) ? 1 : 0;
  }
  if (complete == 0) return "no other metaserver is in sync";
  if (lost == 0) return {};  // neither the primary nor an in-sync standby would fail, so etcd need not record a change
  if (!status.record_problem().empty()) return "etcd has no majority";
  return 2 * votes > status.members_size() ? "" : "etcd would have no majority";
}

}  // namespace

std::string WhyItWouldStop(const pb::StandbyStatusResponse& status, const std::set<std::string>& names) {
  return WhyItStopsWithout(status, [&](const Member& one) { return names.contains(one.member().name()); });
}

std::string WhyOneFailureStops(const pb::StandbyStatusResponse& status) {
  for (const Member& one : status.members()) {
    // Several members can have the same name, such as "localhost", and still fail separately.
    const auto is_it = [&](const Member& other) { return &other == &one; };
    if (std::string why = WhyItStopsWithout(status, is_it); !why.empty()) return why;
  }
  return {};
}

std::string MemberText(const Member& member) {
  switch (member.state()) {
    case Member::PRIMARY: return "primary";
    case Member::IN_SYNC: return "in sync";
    case Member::CATCHING_UP:
      if (!member.condition().damage().empty()) return "damaged: it copies the metadata anew";
      if (member.condition().gone_back()) return "older than it was: it lacks changes";
      if (member.condition().verifying()) return "checking its metadata for damage";
      return fmt::format("catching up: {} behind", FormatSize(member.behind_bytes()));
    case Member::COPYING:
      return fmt::format("copying the metadata: {} so far", FormatSize(member.condition().copied_bytes()));
    case Member::AWAY:
      return member.silent_ms() < 1000 ? "away" : "away for " + FormatDuration(FromSeconds(member.silent_ms() / 1000));
    default: return "not known";
  }
}

std::string StandbysTable(const pb::StandbyStatusResponse& status) {
  Table table({"metaserver", "state", "address", "version", "etcd"});
  for (const Member& one : status.members()) {
    table.Row({one.member().name(), MemberText(one), one.member().address(),
               one.condition().version().empty() ? "-" : one.condition().version(),
               !IsHeard(one) ? "-"
               : Votes(one)  ? "votes"
                             : one.condition().etcd_problem()});
  }
  return table.Text("  ");
}

std::string StandbysText(const pb::StandbyStatusResponse& status) {
  const std::string why = WhyOneFailureStops(status);
  return fmt::format("metaservers: {}\n{}",
                     why.empty() ? "any one may fail" : "one more failure can stop the file system, as " + why,
                     StandbysTable(status));
}

nlohmann::ordered_json StandbysJson(const pb::StandbyStatusResponse& status) {
  nlohmann::ordered_json members = nlohmann::ordered_json::array();
  for (const Member& one : status.members()) {
    members.push_back({{"name", one.member().name()},
                       {"address", one.member().address()},
                       {"state", StateName(one.state())},
                       {"text", MemberText(one)},
                       {"behind_bytes", one.behind_bytes()},
                       {"copied_bytes", one.condition().copied_bytes()},
                       {"silent_seconds", static_cast<double>(one.silent_ms()) / 1000},
                       {"version", one.condition().version()},
                       {"protocol", one.condition().version().empty() ? 0 : kWireVersion},
                       {"short_of_space", one.condition().short_of_space()},
                       {"damage", one.condition().damage()},
                       {"verifying", one.condition().verifying()},
                       {"kept", one.condition().kept()},
                       {"etcd_votes", Votes(one)},
                       {"etcd_problem", one.condition().etcd_problem()}});
  }
  const std::string primary = PrimaryOf(status);
  const std::string why = primary.empty() ? "no metaserver serves" : WhyOneFailureStops(status);
  return {{"primary", primary.empty() ? nlohmann::ordered_json() : nlohmann::ordered_json(primary)},
          {"term", std::to_string(status.term())},  // a string, as it may exceed 2^53
          {"survives_one_failure", why.empty()},
          {"why_not", why},
          {"etcd_problem", status.record_problem()},
          {"held_seconds", static_cast<double>(status.held_ms()) / 1000},
          {"members", std::move(members)}};
}

}  // namespace shoal
