#include "metaserver/standby/force.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/printable.h"

namespace shoal::meta::standby {
namespace {

std::pair<uint64_t, uint64_t> LogEnd(const MemberView& view) {
  return {view.status.log_end().term(), view.status.log_end().txn()};
}

// Returns the comma-separated names of the metaservers that did not answer.
std::string Silent(const MemberView& chosen, const std::vector<MemberView>& views) {
  std::string names;
  for (const pb::MemberStatus& one : chosen.status.members()) {
    if (std::ranges::count(views, one.member().id(), [](const auto& view) { return view.status.self(); }) == 0)
      names += (names.empty() ? "" : ", ") + one.member().name();
  }
  return names;
}

// Returns the objection that the metaserver to be forced may lack acknowledged changes. As primary it could hand out
// ids that are already in use, so the advice is to back it up and restore that, which avoids reusing ids.
Objection MayLack(const std::string& name, const std::string& why) {
  return Objection(
      {ErrorCode::kStale, fmt::format("{} may lack changes that were acknowledged: {}", name, why)},
      "if possible, start one of the others. To go on without those changes, and mount again everywhere, stop this "
      "metaserver and run on its machine: shoal meta backup FILE --dir DIR; shoal meta restore FILE --to DIR --move-aside");
}

}  // namespace

const pb::MemberStatus& MemberView::self() const {
  const auto found =
      std::ranges::find(status.members(), status.self(), [](const auto& one) { return one.member().id(); });
  return found == status.members().end() ? pb::MemberStatus::default_instance() : *found;
}

std::optional<Objection> ObjectionToForce(const MemberView& chosen, const std::vector<MemberView>& views,
                                          bool others_are_gone) {
  const std::string& name = chosen.self().member().name();
  // No objection to forcing the serving primary: it has all changes, and no other metaserver serves.
  if (chosen.status.serves()) return std::nullopt;
  for (const MemberView& other : views) {
    const std::string& its = other.self().member().name();
    if (other.status.members().empty()) {
      return Objection({ErrorCode::kNotPermitted,
                        fmt::format("the metaserver at {} is serving without standbys, so there would be two primaries",
                                    other.address.ToString())},
                       "shoal meta standby status");
    }
    if (other.status.serves())
      return Objection({ErrorCode::kStale, its + " is the primary, so there is nothing to force"},
                       "shoal meta standby status");
    if (LogEnd(other) > LogEnd(chosen)) {
      return Objection({ErrorCode::kStale, fmt::format("{} has more of the metadata than {}", its, name)},
                       "shoal meta standby force " + Quoted(its));
    }
  }
  for (const MemberView& other : views) {
    if (other.self().condition().gone_back())
      return MayLack(name, fmt::format("the directory of {} is older than it was", other.self().member().name()));
  }
  const std::string silent = Silent(chosen, views);
  if (silent.empty()) return std::nullopt;
  const uint64_t has = chosen.status.log_end().txn(), known = chosen.status.witnessed_txn();
  if (known > has)
    return MayLack(name,
                   fmt::format("its log ends at transaction {}, but clients or chunkservers know of {}", has, known));
  // Compare terms too: a former primary's log may have higher transaction numbers that were never committed.
  if (chosen.status.witnessed_term() > chosen.status.log_end().term())
    return MayLack(name, "clients or chunkservers know of changes that a later primary has made");
  if (chosen.self().condition().verifying())
    return Objection({ErrorCode::kBusy, name + " is still checking its metadata for damage"}, "try again later");
  if (chosen.self().state() != pb::MemberStatus::IN_SYNC && chosen.self().state() != pb::MemberStatus::PRIMARY)
    return MayLack(name, "it was not in sync");
  if (known == 0) return MayLack(name, "no client or chunkserver has told it how far the last primary was");
  if (others_are_gone) return std::nullopt;
  return Objection(
      {ErrorCode::kNotPermitted,
       fmt::format(
           "no answer from {}. If they are only cut off from here, there would be two primaries, and all that is "
           "done through them would be lost. {} has all that its clients and chunkservers know of",
           silent, name)},
      fmt::format("make sure that they are switched off, and stay so until they can reach {0}; then run: shoal meta "
                  "standby force {0} --others-are-gone",
                  Quoted(name)));
}

}  // namespace shoal::meta::standby
