#include "metaserver/policy/tally.h"

#include <algorithm>
#include <cmath>

namespace shoal::meta {
namespace {

// The reasons for which a single chunk's conversion can wait, each with a description and advice for the operator.
constexpr WaitExplanation kChunkWaits[] = {
    {pb::PolicyWait::FAILED, "the last attempt failed", "it is tried again; look for the cause with: shoal health"},
    {pb::PolicyWait::OPEN, "their files are open for writing", ""},
    {pb::PolicyWait::SERVERS_AWAY, "chunkservers that they need are down, or have failed",
     "start them, or remove those that will not return: shoal servers"},
    {pb::PolicyWait::NO_ROOM, "too few chunkservers have room",
     "delete files and the snapshots or trash that keep them, or add disks or chunkservers"},
    {pb::PolicyWait::TOO_FEW_MACHINES, "the cluster or their class has too few machines or racks",
     "check the classes and racks in 'shoal servers'; then add machines, or change the policy"},
    {pb::PolicyWait::LESS_SAFE,
     "their policy would make them less safe, and they have more copies than it allows for, or snapshots or clones share them",
     "leave them so, or choose a policy that survives as many failures"},
};

}  // namespace

WaitExplanation ExplanationOf(WaitReason reason) {
  return *std::ranges::find(kChunkWaits, reason, &WaitExplanation::reason);
}

void PolicyTally::Change(const Verdict& verdict, int sign) {
  const auto add = [&](Sum& sum) {
    sum.chunks += sign;
    sum.leaving += verdict.leaving ? sign : 0;
    sum.bytes += sign * static_cast<int64_t>(verdict.bytes);
    sum.load += sign * static_cast<int64_t>(verdict.load);
  };
  saved_ += sign * verdict.saved;
  if (verdict.shape) add(shapes_[{verdict.shape.k, verdict.shape.m}]);
  switch (verdict.state) {
    case Verdict::kReached: return;
    case Verdict::kHot: return add(hot_);
    case Verdict::kSmall: return add(small_);
    case Verdict::kConvert: return add(convert_);
    case Verdict::kMove: return add(move_);
    case Verdict::kWait: return add(waits_[verdict.reason]);
  }
}

std::string PolicyTally::WhyDrainsWait() const {
  if (convert_.leaving > 0) return "";
  for (const WaitExplanation& why : kChunkWaits) {
    const bool passes = why.reason == pb::PolicyWait::FAILED || why.reason == pb::PolicyWait::OPEN;
    if (!passes && waits_[why.reason].leaving > 0) return std::string(why.text) + "; " + why.next;
  }
  return "";
}

void PolicyTally::Fill(const PolicyOutlook& outlook, pb::PolicyOverview* out) const {
  for (const auto& [shape, sum] : shapes_) {
    if (sum.chunks == 0) continue;
    auto* coded = out->add_shapes();
    coded->set_k(shape.first);
    coded->set_m(shape.second);
    coded->set_chunks(sum.chunks);
    coded->set_bytes(sum.bytes);
    out->set_coded_chunks(out->coded_chunks() + sum.chunks);
    out->set_coded_bytes(out->coded_bytes() + sum.bytes);
  }
  out->set_saved_bytes(saved_);
  out->set_hot_chunks(hot_.chunks);
  out->set_hot_bytes(hot_.bytes);
  out->set_small_chunks(small_.chunks);
  out->set_small_bytes(small_.bytes);

  std::map<WaitReason, pb::PolicyWait> waits;
  const auto add_left = [&](const Sum& sum, const std::optional<WaitExplanation>& why, double speed) {
    if (sum.chunks == 0) return;
    out->set_left_chunks(out->left_chunks() + sum.chunks);
    out->set_left_bytes(out->left_bytes() + sum.bytes);
    if (!why) {
      const auto seconds = static_cast<uint64_t>(std::ceil(static_cast<double>(sum.load) / std::max(1.0, speed)));
      out->set_seconds_left(std::max(out->seconds_left(), seconds));
      return;
    }
    pb::PolicyWait& wait = waits[why->reason];
    wait.set_reason(why->reason);
    wait.set_chunks(wait.chunks() + sum.chunks);
    wait.set_bytes(wait.bytes() + sum.bytes);
    wait.set_text(why->text + (why->reason == pb::PolicyWait::FAILED ? ": " + outlook.last_error : ""));
    wait.set_next(why->next);
  };
  for (const WaitExplanation& why : kChunkWaits) add_left(waits_[why.reason], why, 0);
  add_left(convert_, outlook.conversions, outlook.convert_speed);
  add_left(move_, outlook.moves, outlook.move_speed);
  for (auto& [reason, wait] : waits) *out->add_waits() = std::move(wait);
}

}  // namespace shoal::meta
