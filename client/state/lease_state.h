// The states of a client's lease, the events that change them, and what each state permits. Pure.
#pragma once

#include <cstdint>
#include <optional>

namespace shoal::client {

//   kLost --grant--> kHeld <--grant-- kSuspended        A suspension turns kHeld into kSuspended.
//                     | |
//                     | +--silence--> kLostButClaimed --recall--+
//                   recall                                      |
//                     v                                         |
//                   kAsked <------------------------------------+
//                     |  ^--written back-- kRecalling <--reads stop or resume--> kDraining
//                  answered
//                     v
//                   kLost
//
// The LeaseBook has the leases that are held or suspended, and EndingLeases has the others. An inode can have one of
// each: a recall may leave a shared lease, and the client may get a new lease while it still claims a lost one.
enum class LeaseState : uint8_t {
  kLost,            // or returned, or never granted
  kHeld,            // the client answers from its caches
  kSuspended,       // the client keeps pages and names, but asks for the attributes
  kAsked,           // the client has yet to answer a recall, and is not writing the file back at the moment
  kRecalling,       // the client writes the file back, and drops the kernel's pages. That drop may wait for reads
  kDraining,        // the same after the last drop: reads wait for the next lease
  kLostButClaimed,  // the metaserver was silent, but may still count the lease. Its successor is told of it
};

enum class LeaseEvent : uint8_t {
  kGrant,
  kSuspend,
  kRecall,       // the metaserver asks for the lease
  kWriteBack,    // the client begins to write a file back, and to drop its pages
  kStopReads,    // no drop follows that would remove what a read brings into the kernel
  kResumeReads,  // another drop follows
  kWrittenBack,
  kAnswer,   // the client answers the recall
  kSilence,  // the metaserver has not answered for as long as the client may trust its leases
  kVoid,     // nobody counts on the lease any more: the session has ended, or nothing is left of what it covered
};

// The state after the event. Nothing: the event can't happen in that state.
constexpr std::optional<LeaseState> Next(LeaseState state, LeaseEvent event) {
  using enum LeaseState;
  using enum LeaseEvent;
  const bool held = state == kHeld || state == kSuspended;
  const bool writes_back = state == kRecalling || state == kDraining;
  const bool in_recall = state == kAsked || writes_back;
  const auto only_if = [](bool possible, LeaseState next) { return possible ? std::optional(next) : std::nullopt; };
  switch (event) {
    case kGrant: return only_if(held || state == kLost, kHeld);
    case kSuspend: return only_if(held, kSuspended);
    case kRecall: return only_if(!in_recall, kAsked);  // a restarted metaserver may ask for a lease that is lost
    case kWriteBack: return only_if(state == kAsked, kRecalling);
    case kStopReads: return only_if(writes_back, kDraining);
    case kResumeReads: return only_if(writes_back, kRecalling);
    case kWrittenBack: return only_if(writes_back, kAsked);
    case kAnswer: return only_if(state == kAsked, kLost);
    // A recall runs to its end whatever happens to the session.
    case kSilence: return in_recall ? state : kLostButClaimed;
    case kVoid: return in_recall ? state : kLost;
  }
  return std::nullopt;
}

enum class LeaseUse : uint8_t {
  kCache,      // to learn attributes and names, and to answer with them
  kRead,       // to answer a read, whose pages the kernel may keep
  kWriteBack,  // to take a mapping's pages, and to count on the file's locations and grants
  kClaim,      // to name the lease when the session is resumed
};

// Whether a lease in this state permits that use. The lease's mode must allow it, too.
constexpr bool Permits(LeaseState state, LeaseUse use) {
  using enum LeaseState;
  switch (use) {
    case LeaseUse::kCache: return state == kHeld;
    case LeaseUse::kRead: return state == kHeld || state == kRecalling;
    case LeaseUse::kWriteBack: return state == kHeld || state == kRecalling || state == kDraining;
    case LeaseUse::kClaim: return state != kLost;
  }
  return false;
}

}  // namespace shoal::client
