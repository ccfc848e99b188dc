// The states of a client's lease, the events that change them, and what each state permits. Only pure functions.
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
// LeaseBook tracks the leases that are held or suspended, and EndingLeases tracks the others. An inode can be in both:
// a recall may leave the client a shared lease, and the client may get a new lease while it still claims a lost one.
enum class LeaseState : uint8_t {
  kLost,       // no lease: it was lost, returned or never granted
  kHeld,       // the lease is valid, so the client answers from its caches
  kSuspended,  // the client keeps cached pages and names, but must ask the metaserver for attributes
  kAsked,      // recalled and not yet returned; the client has not begun, or has finished, flushing the file
  // Recalled: the client flushes the file and invalidates the kernel's pages. Reads are still answered, because the
  // invalidation may wait for them.
  kRecalling,
  // Recalled, and the client is still flushing, but new reads wait so that they don't refill the kernel's cache.
  kDraining,
  // The client has stopped trusting the lease, usually because the metaserver went silent. The metaserver may still
  // honour it, so the client lists it as held when it reconnects.
  kLostButClaimed,
};

enum class LeaseEvent : uint8_t {
  kGrant,
  kSuspend,
  kRecall,       // the metaserver asks for the lease back
  kWriteBack,    // the client begins to flush the file and to invalidate the kernel's pages
  kStopReads,    // new reads must wait, usually as the recall won't invalidate the kernel's pages again
  kResumeReads,  // the recall will invalidate the kernel's pages again, so reads may be answered until then
  kWrittenBack,
  kAnswer,   // the client answers the recall
  kSilence,  // the client stops trusting its leases, usually because the metaserver has been silent too long
  kVoid,     // the lease no longer matters: the session has ended, or nothing is cached under it any more
};

// Returns the state after `event`, or nullopt if the event can't happen in `state`.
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
    // Allowed even in kLost, since a restarted metaserver may recall a lease that the client no longer has.
    case kRecall: return only_if(!in_recall, kAsked);
    case kWriteBack: return only_if(state == kAsked, kRecalling);
    case kStopReads: return only_if(writes_back, kDraining);
    case kResumeReads: return only_if(writes_back, kRecalling);
    case kWrittenBack: return only_if(writes_back, kAsked);
    case kAnswer: return only_if(state == kAsked, kLost);
    // Losing contact or the session does not interrupt a recall in progress, so these two events then keep the state.
    case kSilence: return in_recall ? state : kLostButClaimed;
    case kVoid: return in_recall ? state : kLost;
  }
  return std::nullopt;
}

enum class LeaseUse : uint8_t {
  kCache,      // to cache attributes and names, and to answer from that cache
  kRead,       // to answer a read, whose pages the kernel may keep
  kWriteBack,  // to accept mapped pages from the kernel, and to use the cached chunk locations and write grants
  kClaim,      // to list the lease as held when the session with the metaserver is resumed
};

// Returns whether a lease in `state` permits `use`. The caller must also check the lease's mode (shared or exclusive).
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
