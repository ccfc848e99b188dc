// Admission: the checks that a request must pass before it runs, as declared in txn/gate.h.
#pragma once

#include "metaserver/txn/component.h"
#include "metaserver/txn/context.h"
#include "metaserver/txn/gate.h"

namespace shoal::meta {

class ClientKeys;
class HandIn;
class Leases;
class Mode;
class Sessions;

// Implements the checks of a request's session, key, leases and so on. RulesFor says which checks apply to which
// request. Owner: Core; namespace thread.
class Admission final : public Component, public Gate, CoreContext {
 public:
  Admission(const CoreContext& context, Sessions& sessions, HandIn& hand_in, Leases& leases, Mode& mode,
            ClientKeys& client_keys);
  void Register() override;

  Status Admit(Stage stage, const Applicant& applicant, View* view) override;
  bool Holds(const Applicant& applicant) const override;
  void Hold(std::move_only_function<void()> go) override;
  Task<void> WaitUntilOpen() override;
  bool HasSettled(SessionId session) const override;
  void Sign(const pb::Caller& caller, pb::Recipe* recipe) override;

 private:
  Status Passes(Check check, const Applicant& applicant, View* view);
  Status CheckSession(const pb::Caller* caller, pb::Method method);
  Status CheckKey(const pb::ClientRights* rights, const Applicant& applicant);
  Status CheckRecipe(const Applicant& applicant);
  Status RecallLeases(const Applicant& applicant, View& view);

  Sessions& sessions_;
  HandIn& hand_in_;
  Leases& leases_;
  Mode& mode_;
  ClientKeys& client_keys_;
};

}  // namespace shoal::meta
