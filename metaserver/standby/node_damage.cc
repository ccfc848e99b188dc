// Node: a primary whose database is damaged or whose disk is nearly full hands over to a standby.
#include <fmt/format.h>

#include <algorithm>

#include "common/base/log.h"
#include "metaserver/standby/node_term.h"

namespace shoal::meta::standby {
namespace {

// How long a primary with a damaged database or a nearly full disk stops serving to wait for a standby to catch up and
// take over, and the least time between two such waits. Clients wait meanwhile; if no standby is ready in time, the
// primary serves again as well as it can.
constexpr Duration kSuccessorTime = 10s, kBetweenWaits = 60s;

}  // namespace

void Node::OnDamage(const std::string& what) {
  if (halted_) return;
  if (peers_.condition().damage().empty())
    host_.note(EventKind::kMetadataDamaged, fmt::format("the metadata of {} is damaged: {}", NameOf(self_), what));
  if (member().damage().empty()) return;  // not recorded if there is no other metaserver to copy the database from
  peers_.condition().set_damage(member().damage());
  protocol_->Damaged();
  // Hand over to a standby at once, so that the client whose request hit the damage gets its answer from the standby
  // instead of an error.
  if (protocol_->serves()) GiveWay("its metadata is damaged");
  if (!disk_->is_usable()) StopCore();
}

void Node::CoreFailed(const Error& why) {
  if (halted_) return;
  if (why.code != ErrorCode::kCorrupt && member().damage().empty()) return Fatal(why);
  disk_->GiveUpDatabase(why);
}

// Returns whether a healthy standby is catching up, and so could take over soon.
bool Node::ExpectsSuccessor() const {
  return std::ranges::any_of(record_.members, [this](const auto& entry) {
    const pb::MemberCondition& condition = peers_.ConditionOf(entry.first);
    return entry.first != self_ && StateOf(entry.first) == pb::MemberStatus::CATCHING_UP &&
           condition.damage().empty() && !condition.short_of_space();
  });
}

bool Node::GiveWay(const std::string& why) {
  if (!etcd_.record_problem().empty()) return false;
  Member successor = Successor();
  if (successor != 0) {
    LogWarning("{} hands over to {}: {}", NameOf(self_), NameOf(successor), why);
    host_.note(EventKind::kStandbyChanged, fmt::format("{} hands over to {}", NameOf(self_), NameOf(successor)));
    withholds_until_ = {};
  } else if (term_ && ExpectsSuccessor() &&
             (withholds_until_ == SteadyTime{} || Now() > withholds_until_ + kBetweenWaits)) {
    LogWarning("{} stops serving until a standby is in sync: {}", NameOf(self_), why);
    withholds_until_ = Now() + kSuccessorTime;
    // Resign without naming a successor. That is the way to stop serving; serving can resume only in a new term.
    successor = self_;
  } else {
    return false;
  }
  protocol_->Resign(successor, BootNow());
  Settle();
  return true;
}

// Called at each tick. Tries to hand over if this primary is damaged, or has stopped serving because its disk is nearly
// full. Also logs the damage that standbys report.
void Node::TendDamage() {
  if (protocol_->serves() && !member().damage().empty()) {
    GiveWay("its metadata is damaged");
  } else if (protocol_->serves() && Now() < withholds_until_) {
    GiveWay("its disk is nearly full");
  }
  for (const auto& [other, contact] : record_.members) {
    const std::string& damage = peers_.ConditionOf(other).damage();
    if (other == self_ || damage.empty() || !protocol_->serves()) {
      damaged_others_.erase(other);
    } else if (host_.has_core() && damaged_others_.insert(other).second) {
      host_.note(EventKind::kMetadataDamaged,
                 fmt::format("the metadata of {} is damaged, so it copies the primary's: {}", contact.name, damage));
    }
  }
}

}  // namespace shoal::meta::standby
