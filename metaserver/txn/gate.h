// Admission control: which checks an operation must pass, depending on where it comes from.
#pragma once

#include <algorithm>
#include <array>
#include <functional>

#include "metaserver/txn/call.h"

namespace shoal::meta {

// Where an operation comes from. A task is an RPC method that runs in several steps (Driver::OnTask). Each step is an
// operation of its own, with the origin kOnBehalf or kInternal.
enum class Origin {
  kRequest,      // a request from the network
  kTaskRequest,  // a request from the network that starts a multi-step task
  kLocal,        // a request made in this process (Driver::Run)
  kLocalTask,    // a request made in this process that starts a multi-step task
  kReplay,       // a request that a client replays after the metaserver lost it in a power cut (Driver::Again)
  kOnBehalf,     // one step of a multi-step request, run with its caller's permissions (Driver::SubmitFor)
  kInternal,     // the metaserver's own work (Driver::Execute)
};

// The points in a request's life at which admission checks run.
enum class Stage {
  kArrived,  // on arrival, before the request is queued or parsed
  kParsed,
  kWaited,   // after the operation had to wait, before it is retried
  kAttempt,  // in each attempt to run the operation, just before its handler
  kCommit,   // in the same attempt, after the handler has succeeded and changed something
};

enum class Check : uint8_t {
  kNone,
  kRunning,  // the metaserver is not stopping
  // Refuses a request about files while the metadata may be an old copy that no chunkserver has yet had the chance to
  // expose (FileSystem::unwitnessed).
  kAge,
  // Checks that the caller's session is alive, and renews it. Also refuses a request that would modify a snapshot.
  kSession,
  // If the caller uses a restricted client key, checks that the key is valid and that the session belongs to it. If the
  // key remaps user ids, the request then runs as the remapped user.
  kKey,
  // Checks a request that a client replays after a power cut. If the session belongs to a restricted client key, that
  // key must pass the kKey check and allow the method, and the data sent for the replay must carry the metaserver's
  // signature.
  kRecipe,
  // If the request names a snapshot, directs the operation's reads to it. If the caller uses a restricted client key,
  // also checks that the request's inodes are below the key's root directory and accessible to its user.
  kReach,
  kLeases,  // other clients have given up their cache leases on the inodes that change
  kStore,   // the metadata store accepts changes, and its disk is not full
  // Refuses changes while the cluster is read-only. Exempt are methods that are allowed in that mode, and operations
  // whose success the client has already reported to the application (View::answered).
  kMode,
};

// The waits and checks that apply to operations of one Origin.
struct AdmissionRules {
  // If true, the request waits while clients replay the changes lost in a power cut. Some methods are exempt.
  bool held;
  bool in_turn;  // the request waits for its client's earlier asynchronous requests (turns.h)
  std::array<std::array<Check, 3>, 5> checks;  // indexed by Stage; each stage's checks run in order
};

inline constexpr auto kAdmissionRules = [] {
  using enum Check;
  // clang-format off
  return std::to_array<AdmissionRules>({
  // held in_turn kArrived                kParsed                     kWaited     kAttempt  kCommit
  // kRequest
  {true, true, {{{kAge},                  {kRunning, kSession, kKey}, {kSession}, {kReach}, {kLeases, kStore, kMode}}}},
  // kTaskRequest
  {true, true, {{{kRunning, kMode, kAge}, {kKey, kSession},           {kSession}, {kReach}, {}}}},
  // kLocal
  {true, true, {{{},                      {kSession},                 {kSession}, {kReach}, {kLeases, kStore, kMode}}}},
  // kLocalTask
  {true, false, {{{},                     {kSession},                 {},         {},       {}}}},
  // kReplay
  {false, false, {{{},                    {kSession, kRecipe},        {kSession}, {kReach}, {kStore}}}},
  // kOnBehalf
  {false, false, {{{},                    {},                         {},         {},       {kLeases, kStore}}}},
  // kInternal
  {false, false, {{{},                    {},                         {},         {},       {kStore}}}},
  });
  // clang-format on
}();
static_assert(kAdmissionRules.size() == static_cast<size_t>(Origin::kInternal) + 1);

constexpr const AdmissionRules& RulesFor(Origin origin) { return kAdmissionRules[static_cast<size_t>(origin)]; }

// Returns true if `check` is the only check for `origin` in each of `stages`. Where the driver skips a stage, it
// asserts this, so that a check added to that stage later is not silently skipped.
constexpr bool ChecksOnly(Check check, Origin origin, std::initializer_list<Stage> stages) {
  return std::ranges::all_of(stages, [=](Stage stage) {
    return RulesFor(origin).checks[static_cast<size_t>(stage)] == std::array<Check, 3>{check};
  });
}

// The request or task step that is being checked for admission.
struct Applicant {
  Origin origin = Origin::kInternal;
  pb::Method method = pb::METHOD_NONE;
  Call* call = nullptr;                    // null for a step of a task, and before the request is parsed
  const Connection* connection = nullptr;  // the connection on which the request arrived
  const pb::Recipe* recipe = nullptr;      // for a replay: the time and ids that the original execution used
};

// The interface through which the driver runs admission checks; sessions/admission.h implements it. Namespace thread.
class Gate {
 public:
  // Runs the checks that RulesFor lists for `stage`, and returns the first error. `view` is needed for kAttempt and
  // kCommit, where the error may be a cache miss, after which the operation is retried.
  virtual Status Admit(Stage stage, const Applicant& applicant, View* view = nullptr) = 0;
  // Returns true if the request must wait until clients have finished replaying the changes lost in a power cut. Hold
  // (with a callback) and WaitUntilOpen (in a coroutine) do that waiting.
  virtual bool Holds(const Applicant& applicant) const = 0;
  virtual void Hold(std::move_only_function<void()> go) = 0;
  virtual Task<void> WaitUntilOpen() = 0;
  // Returns true if the session's client has acknowledged the current mode (read-only or writable).
  virtual bool HasSettled(SessionId session) const = 0;
  // Signs `recipe`, the data with which a client can replay its request, so that Check::kRecipe will accept it from
  // `caller`. Only sessions with a client key need this.
  virtual void Sign(const pb::Caller& caller, pb::Recipe* recipe) = 0;

 protected:
  ~Gate() = default;
};

}  // namespace shoal::meta
