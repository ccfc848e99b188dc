#include "metaserver/standby/force.h"

#include <gtest/gtest.h>

#include <functional>

namespace shoal::meta::standby {
namespace {

// Returns the status of a healthy metaserver, number `self` of the three named a, b and c. It is in sync, and its log
// has every transaction that clients have seen.
MemberView SoundView(uint32_t self) {
  MemberView view;
  for (uint32_t id = 1; id <= 3; ++id) {
    pb::MemberStatus* member = view.status.add_members();
    member->mutable_member()->set_id(id);
    member->mutable_member()->set_name(std::string(1, static_cast<char>('a' + id - 1)));
    if (id == self) member->set_state(pb::MemberStatus::IN_SYNC);
  }
  view.status.set_self(self);
  view.status.mutable_log_end()->set_term(2);
  view.status.mutable_log_end()->set_txn(100);
  view.status.set_witnessed_txn(100);
  return view;
}

// A case in which the operator wants to force metaserver a to become primary. The first `answering` of a, b and c
// answer, with `change` applied to their status. The last three fields are the expected objection.
struct ForceCase {
  uint32_t answering;
  bool others_are_gone;
  std::function<void(pb::StandbyStatusResponse& a, pb::StandbyStatusResponse& b)> change;
  ErrorCode code = ErrorCode::kOk;
  const char* message = "";
  const char* next = "";
};

TEST(StandbyForce, ObjectsToLossAndToASecondPrimary) {
  using enum ErrorCode;
  const auto sound = [](auto&, auto&) {};
  const auto behind = [](auto& a, auto&) { a.mutable_members(0)->set_state(pb::MemberStatus::CATCHING_UP); };
  const ForceCase cases[] = {
      {3, false, sound},
      {3, false, behind},
      {1, true, sound},
      {1, false, [](auto& a, auto&) { a.set_serves(true); }},
      {1, true, [](auto& a, auto&) { a.mutable_members(0)->set_state(pb::MemberStatus::PRIMARY); }},
      {2, true, [](auto&, auto& b) { b.mutable_log_end()->set_term(1), b.mutable_log_end()->set_txn(200); }},
      {1, false, sound, kNotPermitted, "no answer from b, c.", "force a --others-are-gone"},
      {2, false, sound, kNotPermitted, "no answer from c.", "force a --others-are-gone"},
      {2, true, [](auto&, auto& b) { b.clear_members(); }, kNotPermitted, "serving without standbys", "status"},
      {2, true, [](auto&, auto& b) { b.set_serves(true); }, kStale, "b is the primary", "status"},
      {2, true, [](auto&, auto& b) { b.mutable_log_end()->set_txn(101); }, kStale, "b has more", "force b"},
      {2, true, [](auto&, auto& b) { b.mutable_log_end()->set_term(3), b.mutable_log_end()->set_txn(50); }, kStale,
       "b has more", "force b"},
      {3, true, [](auto&, auto& b) { b.mutable_members(1)->mutable_condition()->set_gone_back(true); }, kStale,
       "the directory of b is older", "meta restore"},
      {1, true, [](auto& a, auto&) { a.set_witnessed_txn(101); }, kStale, "know of 101", "meta restore"},
      {1, true, [](auto& a, auto&) { a.set_witnessed_txn(0); }, kStale, "no client or chunkserver", "meta restore"},
      {1, true, [](auto& a, auto&) { a.set_witnessed_term(2); }},
      {1, true, [](auto& a, auto&) { a.set_witnessed_term(3); }, kStale, "a later primary", "meta restore"},
      {1, true, behind, kStale, "it was not in sync", "meta restore"},
      {1, true, [](auto& a, auto&) { a.mutable_members(0)->mutable_condition()->set_verifying(true); }, kBusy,
       "still checking", "try again"},
  };
  for (const ForceCase& one : cases) {
    SCOPED_TRACE(&one - cases);
    std::vector<MemberView> views = {SoundView(1), SoundView(2), SoundView(3)};
    one.change(views[0].status, views[1].status);
    views.resize(one.answering);
    const std::optional<Objection> objection = ObjectionToForce(views[0], views, one.others_are_gone);
    EXPECT_EQ(objection ? objection->error.code : kOk, one.code);
    if (!objection) continue;
    EXPECT_TRUE(objection->error.message.contains(one.message)) << objection->error.message;
    EXPECT_TRUE(objection->next.contains(one.next)) << objection->next;
  }
}

}  // namespace
}  // namespace shoal::meta::standby
