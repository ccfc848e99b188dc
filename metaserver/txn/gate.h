// Who is let in: the checks that hold for an operation, by where it comes from.
#pragma once

#include <algorithm>
#include <array>
#include <functional>

#include "metaserver/txn/call.h"

namespace shoal::meta {

// Where an operation comes from. A task is a method of several steps (Driver::OnTask); each step is an operation of one
// of the last two origins.
enum class Origin {
  kRequest,      // over the network
  kTaskRequest,  // the same, for a task
  kLocal,        // a request made in this process (Driver::Run)
  kLocalTask,    // the same, for a task
  kReplay,       // a request that a session hands in after a power cut (Driver::Again)
  kOnBehalf,     // a step for a caller whose permissions count (Driver::ExecuteFor)
  kInternal,     // the metaserver's own work (Driver::Execute)
};

// When checks are made.
enum class Stage {
  kArrived,  // before the request is held or parsed
  kParsed,
  kWaited,   // after an attempt had to wait
  kAttempt,  // in its view, before the operation runs
  kCommit,   // in its view, when the operation has succeeded and changed something
};

enum class Check : uint8_t {
  kNone,
  kRunning,  // the metaserver is not stopping
  kSession,  // the caller's session lives, and this is a sign of life; a snapshot is only read
  kKey,      // a client key counts, and the session is its own; the caller becomes the user that the key names
  kRecipe,   // kKey for the key of the session; also that it may call the method, and that the recipe was signed here
  kReach,    // the view reads the caller's snapshot; a key's root and user allow the inodes of the request
  kLeases,   // other clients have given up what they cache of the inodes that change
  kStore,    // the store takes changes, and its disk is not full
  kMode,     // the method is allowed in read-only mode, or its program has the answer already (View::answered)
};

// What holds for one origin. A plain value.
struct AdmissionRules {
  bool held;     // it waits for the end of the hand-in, unless its method is served during that
  bool in_turn;  // it waits for the early requests of its client (turns.h)
  std::array<std::array<Check, 3>, 5> checks;  // by Stage, in their order
};

inline constexpr auto kAdmissionRules = [] {
  using enum Check;
  // clang-format off
  return std::to_array<AdmissionRules>({
    // held in_turn  kArrived           kParsed                     kWaited     kAttempt  kCommit
    // kRequest
    {true,  true,  {{{},                {kRunning, kSession, kKey}, {kSession}, {kReach}, {kLeases, kStore, kMode}}}},
    // kTaskRequest
    {true,  true,  {{{kRunning, kMode}, {kKey, kSession},           {kSession}, {kReach}, {}}}},
    // kLocal
    {true,  true,  {{{},                {kSession},                 {kSession}, {kReach}, {kLeases, kStore, kMode}}}},
    // kLocalTask
    {true,  false, {{{},                {kSession},                 {},         {},       {}}}},
    // kReplay
    {false, false, {{{},                {kSession, kRecipe},        {kSession}, {kReach}, {kStore}}}},
    // kOnBehalf
    {false, false, {{{},                {},                         {},         {},       {kLeases, kStore}}}},
    // kInternal
    {false, false, {{{},                {},                         {},         {},       {kStore}}}},
  });
  // clang-format on
}();
static_assert(kAdmissionRules.size() == static_cast<size_t>(Origin::kInternal) + 1);

constexpr const AdmissionRules& RulesFor(Origin origin) { return kAdmissionRules[static_cast<size_t>(origin)]; }

// For the driver, which asserts that it skips no check where it leaves out a stage.
constexpr bool ChecksOnly(Check check, Origin origin, std::initializer_list<Stage> stages) {
  return std::ranges::all_of(stages, [=](Stage stage) {
    return RulesFor(origin).checks[static_cast<size_t>(stage)] == std::array<Check, 3>{check};
  });
}

// What asks to be let in. A plain value.
struct Applicant {
  Origin origin = Origin::kInternal;
  pb::Method method = pb::METHOD_NONE;
  Call* call = nullptr;                    // null for a step, and before the request is parsed
  const Connection* connection = nullptr;  // over which it came
  const pb::Recipe* recipe = nullptr;      // of a replay
};

// What the driver asks of the sessions' side; sessions/admission.h implements it. Namespace thread.
class Gate {
 public:
  // Makes the checks that RulesFor names, and returns the first error. `view`: in the last two stages, where the error
  // may be a cold one.
  virtual Status Admit(Stage stage, const Applicant& applicant, View* view = nullptr) = 0;
  // Whether it has to wait for the end of the hand-in; the next two do that.
  virtual bool Holds(const Applicant& applicant) const = 0;
  virtual void Hold(std::move_only_function<void()> go) = 0;
  virtual Task<void> WaitUntilOpen() = 0;
  // Whether the session's client has acknowledged the present mode.
  virtual bool HasSettled(SessionId session) const = 0;
  // Gives a recipe the proof that Check::kRecipe will ask of this caller.
  virtual void Sign(const pb::Caller& caller, pb::Recipe* recipe) = 0;

 protected:
  ~Gate() = default;
};

}  // namespace shoal::meta
